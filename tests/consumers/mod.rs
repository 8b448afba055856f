//! Tests with the tools of users: helm, Flux and kubectl, with real servers.

mod apply;
mod chart;
mod convert;
mod discovery;
mod flux;
mod folders;
mod helm;
mod kubectl;
mod lookups;
mod model;
mod moving;
mod namespaces;
mod packages;
mod readme;
mod reports;
mod review;
mod rollouts;
mod secrets;
mod settings;
mod signing;
mod story;
mod teams;
mod tutorial;
mod without_login;
mod workflows;
