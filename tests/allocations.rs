//! Tests that count allocations. They are a program of their own, because the counter replaces the allocator.

mod simulated {
    use futures::FutureExt as _;
    use object_actors::ReconcileReason;
    use solar_core::naming::object::ObjectName;
    use solar_core::relations::protection::COMPONENT_PROTECTION;
    use solar_core::store::actor::ActorKey;
    use test_support::debug_pages::{ask, text};
    use test_support::{Simulation, on_paused_time, test_servers};

    /// Neither copies the keys of all actors, nor the names of their objects.
    #[test]
    fn the_pages_allocate_nothing_for_each_actor() {
        on_paused_time(|| async {
            let (server, store) = test_servers();
            let sim = Simulation::over(server, store, test_support::without_passivation());
            let allocated = |path: &str| {
                let read = || text(&sim.running, path).now_or_never().expect("the page waits for nothing");
                allocation_counter::measure(|| drop(read())).bytes_total
            };
            let mut bytes = Vec::new();
            for actors in [1_000, 10_000] {
                for number in 0..actors {
                    let object = ObjectName::new("fleet", format!("component-{number}"));
                    let key = ActorKey::new(COMPONENT_PROTECTION, object);
                    sim.running.app.actors.wake(&key, ReconcileReason::Change);
                }
                sim.until("all actors are idle", |sim| sim.running.app.actors.busy() == 0).await;
                assert_eq!(ask(&sim.running, "limit=0").await["matching"], actors);
                bytes.push(["/debug", "/debug/actors"].map(allocated));
            }
            for (few, many) in bytes[0].into_iter().zip(bytes[1]) {
                // A copy of the keys alone takes 32 bytes for each actor.
                assert!(many < few + 9_000 * 16, "{bytes:?}");
            }
            sim.shut_down().await;
        });
    }
}
