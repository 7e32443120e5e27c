//! Limits the time and the memory of a CEL expression, whose loops run over data of the target.
//! Both functions return their argument, or fail if a limit is reached.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use cel::common::types::{CelBytes, CelList, CelMap, CelString};
use cel::common::value::{CowVal, Val};
use cel::{Context, ExecutionError, FunctionContext};

/// The function that checks the deadline. It wraps each variable, and the range of each loop.
pub(super) const IN_TIME: &str = "@time";
/// The function that counts memory. It wraps each sum, and each item of a new list or map.
pub(super) const BUILT: &str = "@memory";

/// Limit for all values that one evaluation builds.
const BUILT_BYTES_MAX: usize = 64 << 20;
/// The estimated memory of a value, without its text or items.
const VALUE_BYTES: usize = 48;

type Function = Box<
    dyn for<'c, 'v> Fn(&mut FunctionContext<'c, 'v>) -> Result<CowVal<'c, 'v>, ExecutionError>
        + Send
        + Sync,
>;

/// Adds the two functions, for one evaluation.
pub(super) fn install(context: &mut Context<'_, '_>, deadline: Instant) -> Result<(), String> {
    let in_time = guard(move |_| {
        if Instant::now() < deadline { Ok(()) } else { Err("the probe's time is over".to_owned()) }
    });
    let built_bytes = AtomicUsize::new(0);
    let built = guard(move |value| {
        let bytes = memory_bytes(value);
        if built_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes <= BUILT_BYTES_MAX {
            return Ok(());
        }
        Err(format!("the expression builds more than {} MiB", BUILT_BYTES_MAX >> 20))
    });
    context.add_function(IN_TIME, in_time).map_err(|e| e.to_string())?;
    context.add_function(BUILT, built).map_err(|e| e.to_string())
}

fn guard(check: impl Fn(&dyn Val) -> Result<(), String> + Send + Sync + 'static) -> Function {
    Box::new(move |call| {
        let value = call.args.pop().ok_or_else(ExecutionError::missing_argument_or_target)?;
        check(value.as_ref()).map_err(|message| call.error(message))?;
        Ok(value)
    })
}

fn memory_bytes(value: &dyn Val) -> usize {
    let content = if let Some(text) = value.downcast_ref::<CelString>() {
        text.inner().len()
    } else if let Some(bytes) = value.downcast_ref::<CelBytes>() {
        bytes.inner().len()
    } else if let Some(list) = value.downcast_ref::<CelList>() {
        list.inner().iter().map(|item| memory_bytes(item.as_ref())).sum()
    } else if let Some(map) = value.downcast_ref::<CelMap>() {
        map.inner().iter().map(|(k, v)| memory_bytes(k.inner()) + memory_bytes(v.as_ref())).sum()
    } else {
        0
    };
    VALUE_BYTES + content
}
