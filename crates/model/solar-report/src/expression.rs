//! One CEL expression of `healthCheckExprs`. Its errors never quote the object, which may contain anything.

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};

use cel::{Context, Env, ExecutionError, Program, RuntimeOptions, extensions};
use cel_cost::Complexity;
use serde_json::Value;

/// The most rounds of all loops in one evaluation. The agent evaluates on the thread that also reports.
const MAX_ITERATIONS: u64 = 20_000;

/// The functions that Flux has, except those for times.
static FUNCTIONS: LazyLock<Arc<Env>> = LazyLock::new(|| {
    let mut env = Env::stdlib();
    env.set_options(RuntimeOptions::default().with_max_iterations(MAX_ITERATIONS));
    // Adding one only fails if the names of its functions are taken.
    let _ = env.add_extension(extensions::strings);
    let _ = env.add_extension(extensions::sets);
    let _ = env.add_extension(extensions::encoders);
    Arc::new(env)
});

/// A parsed expression.
pub(crate) struct Expression {
    source: String,
    program: Program,
    complexity: Complexity,
}

impl Expression {
    /// Parses `source`. An error is the predicate of a sentence about the expression.
    pub fn parse(source: &str) -> Result<Self, String> {
        let complexity = Complexity::of(source).map_err(|why| format!("is too costly ({why})"))?;
        // The library has panicked for malformed input.
        let parse = AssertUnwindSafe(|| FUNCTIONS.compile(source).ok());
        let program = complexity.with_parser_stack(|| catch_unwind(parse).ok().flatten());
        Ok(Self { source: source.to_owned(), program: program.ok_or("is not valid CEL")?, complexity })
    }

    /// Returns whether it is true. As in Flux, each top field of `object` is a variable.
    pub fn holds_for(&self, object: &Value) -> Result<bool, String> {
        let evaluate = || {
            let mut context = Context::with_env(FUNCTIONS.clone());
            for (name, value) in object.as_object().into_iter().flatten() {
                context.add_variable_from_value(name, convert(value));
            }
            self.program.execute(&context)
        };
        match self.complexity.with_evaluator_stack(|| catch_unwind(AssertUnwindSafe(evaluate))) {
            Ok(Ok(cel::Value::Bool(holds))) => Ok(holds),
            Ok(Ok(_)) => Err("is neither true nor false".to_owned()),
            Ok(Err(ExecutionError::NoSuchKey(name) | ExecutionError::UndeclaredReference(name)))
                if self.source.contains(&**name) =>
            {
                Err(format!("needs `{name}`, which does not exist"))
            }
            Ok(Err(ExecutionError::IterationBudgetExceeded { .. })) => {
                Err(format!("is too costly: its loops need more than {MAX_ITERATIONS} rounds"))
            }
            Ok(Err(_)) | Err(_) => Err("cannot be evaluated".to_owned()),
        }
    }
}

/// The conversion of the library makes whole numbers unsigned, which then cannot be added to a literal.
fn convert(value: &Value) -> cel::Value {
    match value {
        Value::Null => cel::Value::Null,
        Value::Bool(flag) => cel::Value::Bool(*flag),
        Value::Number(number) => match number.as_i64() {
            Some(whole) => cel::Value::Int(whole),
            None => cel::Value::Float(number.as_f64().unwrap_or_default()),
        },
        Value::String(text) => cel::Value::String(Arc::new(text.clone())),
        Value::Array(items) => cel::Value::List(Arc::new(items.iter().map(convert).collect())),
        Value::Object(fields) => {
            fields.iter().map(|(name, it)| (name.clone(), convert(it))).collect::<HashMap<_, _>>().into()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_expression_is_true_or_false_or_says_why_not_without_quoting_the_object() {
        let object = json!({
            "spec": { "replicas": 3, "password": "hunter2", "many": vec![1; 200] },
            "status": { "ready": 2, "share": 0.5, "conditions": [{ "type": "Ready", "status": "False" }] },
        });
        let deep = format!("{}true{}", "(".repeat(2_000), ")".repeat(2_000));
        for (source, expected) in [
            ("status.conditions.filter(e, e.type == 'Ready').all(e, e.status == 'False')", Ok(true)),
            ("status.conditions.exists(e, e.type == 'Ready' && e.status == 'True')", Ok(false)),
            ("status.ready + 1 == spec.replicas && status.share < 1", Ok(true)),
            ("has(status.phase) && status.phase == 'Failed'", Ok(false)),
            ("status.?phase.orValue('New').lowerAscii() == 'new'", Ok(true)),
            ("[{'t': 'a'}, {'r': 'A'}].exists(c, c.r == 'A')", Ok(true)),
            ("spec.many.filter(a, a > 0).all(a, a == 1)", Ok(true)),
            ("status.phase == 'Failed'", Err("needs `phase`")),
            ("nothing(status)", Err("needs `nothing`")),
            ("status[spec.password] == 1", Err("cannot be evaluated")),
            ("spec.password + 1 == 2", Err("cannot be evaluated")),
            ("Foo{a: 1} == 1", Err("cannot be evaluated")),
            ("spec.password", Err("is neither true nor false")),
            ("status.ready ==", Err("is not valid CEL")),
            ("spec.many.all(a, spec.many.all(b, spec.many.all(c, a == c)))", Err("is too costly")),
            (&deep, Err("is too costly")),
        ] {
            let found = Expression::parse(source).and_then(|it| it.holds_for(&object));
            match (&found, expected) {
                (Err(why), Err(start)) => {
                    assert!(why.starts_with(start) && !why.contains("hunter2"), "{source}: {why}");
                }
                _ => assert_eq!(found, expected.map_err(str::to_owned), "{source}"),
            }
        }
    }
}
