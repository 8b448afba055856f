//! Faults of the API server, and the death of the controller between two writes.

use kube_embedded::{Fault, FaultPlan, RequestInfo};

/// What happens to the requests of the controller.
#[derive(Default)]
pub struct Weather {
    pub faults: Option<FaultPlan>,
    /// The controller dies after so many writes.
    pub writes_left: Option<u32>,
}

impl Weather {
    pub fn fault(&mut self, request: &RequestInfo) -> Fault {
        if !request.actor.starts_with("controller") {
            return Fault::None;
        }
        match &mut self.writes_left {
            Some(0) => return Fault::Hang,
            Some(left) => *left -= u32::from(request.verb.is_write()),
            None => {}
        }
        self.faults.as_mut().map_or(Fault::None, |plan| plan.next_fault(request))
    }
}
