//! What the metadata of an object says about a restore.

use serde_json::json;
use solar_core::object::Meta;

#[test]
fn an_object_was_restored_when_it_was_created_or_when_velero_last_wrote_it() {
    let time = |second: i64| format!("1970-01-01T00:00:{second}Z");
    // It was created in second 20. Velero also restores the `managedFields` of the backup, which are older.
    for (writes, expected) in [
        (vec![], 20),
        (vec![("velero-server", 10)], 20),
        (vec![("kubectl-edit", 50)], 20),
        (vec![("velero-server", 30), ("velero-server", 40), ("kubectl-edit", 50)], 40),
    ] {
        let entry = |(manager, second): &(&str, i64)| json!({ "manager": manager, "time": time(*second) });
        let meta = json!({
            "creationTimestamp": time(20),
            "labels": { "velero.io/restore-name": "nightly" },
            "managedFields": writes.iter().map(entry).collect::<Vec<_>>(),
        });
        let restored = Meta::of(&serde_json::from_value(meta).unwrap()).restored.unwrap();
        assert_eq!((&*restored.by, restored.written), ("nightly", expected), "{writes:?}");
    }
}
