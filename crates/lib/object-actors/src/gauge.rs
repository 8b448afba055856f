//! Counts actors by kind and state.

/// The contribution of one actor to the gauge of actors by state.
pub(crate) struct StateGauge {
    name: &'static str,
    kind: &'static str,
    state: &'static str,
}

impl StateGauge {
    /// Counts an actor in the gauge `name`.
    pub fn new(name: &'static str, kind: &'static str, state: &'static str) -> Self {
        let gauge = Self { name, kind, state };
        gauge.add(1.0);
        gauge
    }

    /// Moves the actor to `state`.
    pub fn set(&mut self, state: &'static str) {
        if self.state != state {
            self.add(-1.0);
            self.state = state;
            self.add(1.0);
        }
    }

    fn add(&self, number: f64) {
        metrics::gauge!(self.name, "kind" => self.kind, "state" => self.state).increment(number);
    }
}

impl Drop for StateGauge {
    fn drop(&mut self) {
        self.add(-1.0);
    }
}
