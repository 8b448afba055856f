//! `apply` and `wait` as a pipeline runs them: in a git checkout, and with the accounts of deploy/pipeline.

mod adoption;
mod built_in;
mod commits;
mod edits;
mod following;
mod input;
mod pruning;
mod relay;
mod remotes;
mod rights;
mod sets;
mod stops;
mod team;
