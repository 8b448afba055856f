//! The dangers in a change of the fleet's own objects. Those in the rendered objects of a workload are in `solar_review::danger`.

pub(crate) mod moves;
pub(crate) mod pulls;
