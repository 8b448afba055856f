//! Plans that choose a fault for each request.

use std::{fmt, sync::Arc};

use super::{
    fault::Fault,
    random::{FaultRates, RandomFaults},
};
use crate::request::{RequestInfo, Verb};

type Decide = Arc<dyn Fn(&RequestInfo) -> Fault + Send + Sync>;

/// A rule of a [`FaultPlan`]: a fault, and the requests that it affects.
///
/// A rule without conditions affects every request.
#[derive(Debug, Clone)]
pub struct FaultRule {
    verb: Option<Verb>,
    conditions: Vec<(Attribute, String)>,
    skip: u64,
    times: u64,
    fault: Fault,
}

#[derive(Debug, Clone, Copy)]
enum Attribute {
    Group,
    Resource,
    Subresource,
    Namespace,
    Name,
    Actor,
}

impl FaultRule {
    /// A rule that affects every request. The other methods add conditions.
    pub fn new(fault: Fault) -> Self {
        Self { verb: None, conditions: Vec::new(), skip: 0, times: u64::MAX, fault }
    }

    fn only(mut self, attribute: Attribute, value: &str) -> Self {
        self.conditions.push((attribute, value.to_owned()));
        self
    }

    /// Only requests with this verb.
    pub fn verb(mut self, verb: Verb) -> Self {
        self.verb = Some(verb);
        self
    }

    /// Only requests for this API group (empty: the core group).
    pub fn group(self, group: &str) -> Self {
        self.only(Attribute::Group, group)
    }

    /// Only requests for this resource, by plural name or kind.
    pub fn resource(self, plural_or_kind: &str) -> Self {
        self.only(Attribute::Resource, plural_or_kind)
    }

    /// Only requests for this subresource (empty: for the resource itself).
    pub fn subresource(self, subresource: &str) -> Self {
        self.only(Attribute::Subresource, subresource)
    }

    /// Only requests in this namespace.
    pub fn namespace(self, namespace: &str) -> Self {
        self.only(Attribute::Namespace, namespace)
    }

    /// Only requests for the object with this name. This includes its creation, if the body is JSON, and lists and
    /// watches whose field selector requires this `metadata.name`.
    pub fn name(self, name: &str) -> Self {
        self.only(Attribute::Name, name)
    }

    /// Only requests of the client with this actor name.
    pub fn actor(self, actor: &str) -> Self {
        self.only(Attribute::Actor, actor)
    }

    /// Skips the first `count` matching requests.
    pub fn after(mut self, count: u64) -> Self {
        self.skip = count;
        self
    }

    /// Affects at most `count` requests.
    pub fn times(mut self, count: u64) -> Self {
        self.times = count;
        self
    }

    fn matches(&self, info: &RequestInfo) -> bool {
        let holds = |(attribute, value): &(Attribute, String)| match attribute {
            Attribute::Group => **value == *info.group,
            Attribute::Resource => **value == *info.resource || **value == *info.kind,
            Attribute::Subresource => **value == *info.subresource,
            Attribute::Namespace => **value == *info.namespace,
            Attribute::Name => **value == *info.name,
            Attribute::Actor => **value == *info.actor,
        };
        self.verb.is_none_or(|v| v == info.verb) && self.conditions.iter().all(holds)
    }

    fn next_fault(&mut self, info: &RequestInfo) -> Fault {
        if self.times == 0 || !self.matches(info) {
            return Fault::None;
        }
        if self.skip > 0 {
            self.skip -= 1;
            return Fault::None;
        }
        self.times -= 1;
        self.fault.clone()
    }
}

#[derive(Clone)]
enum Step {
    Rule(Box<FaultRule>),
    Decide(Decide),
    Random(Box<RandomFaults>),
}

/// Chooses a fault for each request. The first rule or closure that returns one wins.
///
/// ```
/// use kube_embedded::{Fault, FaultPlan, FaultRule, Verb};
/// let plan = FaultPlan::new()
///     .rule(FaultRule::new(Fault::conflict()).verb(Verb::Patch).resource("secrets").after(1).times(2))
///     .decide(|request| if &*request.actor == "old" { Fault::Hang } else { Fault::None });
/// # let _ = plan;
/// ```
#[derive(Clone, Default)]
pub struct FaultPlan {
    steps: Vec<Step>,
}

impl fmt::Debug for FaultPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FaultPlan").field("steps", &self.steps.len()).finish()
    }
}

impl FaultPlan {
    /// A plan without any faults.
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends a rule.
    pub fn rule(mut self, rule: FaultRule) -> Self {
        self.push(rule);
        self
    }

    /// Appends a closure. The server calls it for each request that has no fault from earlier rules and closures, in
    /// order of arrival.
    pub fn decide(mut self, decide: impl Fn(&RequestInfo) -> Fault + Send + Sync + 'static) -> Self {
        self.steps.push(Step::Decide(Arc::new(decide)));
        self
    }

    /// A plan with random faults. Equal seeds, rates and requests give equal faults. Rules and closures can be
    /// appended.
    ///
    /// ```
    /// use kube_embedded::{FaultPlan, FaultRates, Server};
    /// let rates = FaultRates { conflict: 50, watch_cut: 200, ..FaultRates::default() };
    /// let server = Server::builder().faults(FaultPlan::random(7, rates)).build();
    /// # let _ = server;
    /// ```
    pub fn random(seed: u64, rates: FaultRates) -> Self {
        Self { steps: vec![Step::Random(Box::new(RandomFaults::new(seed, rates)))] }
    }

    pub(crate) fn push(&mut self, rule: FaultRule) {
        self.steps.push(Step::Rule(Box::new(rule)));
    }

    /// Returns the fault for a request, and counts the request.
    pub fn next_fault(&mut self, info: &RequestInfo) -> Fault {
        for step in &mut self.steps {
            let fault = match step {
                Step::Rule(rule) => rule.next_fault(info),
                Step::Decide(decide) => decide(info),
                Step::Random(random) => random.next_fault(info),
            };
            if fault != Fault::None {
                return fault;
            }
        }
        Fault::None
    }
}
