//! Runs a built-in function on arbitrary input. The first byte selects the function.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let Some((number, text)) = input.split_first() else { return };
    let Ok(text) = std::str::from_utf8(text) else { return };
    let count = krm::built_in_functions().count();
    // Letters keep the input readable.
    let function = krm::built_in_functions().nth(usize::from(number.wrapping_sub(b'a')) % count).unwrap();
    let _ = krm::run_function(function, text);
});
