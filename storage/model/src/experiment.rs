//! Temporary switches for comparing implementations within one running process.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

static SWITCHES: Mutex<Vec<(&str, u64, &AtomicU64)>> = Mutex::new(Vec::new());

/// Returns the value of `NAME=NUMBER` in the file that `EXPERIMENTS` names, or the default.
#[macro_export]
macro_rules! experiment {
    ($name:literal, $default:expr) => {{
        static VALUE: ::std::sync::atomic::AtomicU64 =
            ::std::sync::atomic::AtomicU64::new($default);
        static ONCE: ::std::sync::Once = ::std::sync::Once::new();
        ONCE.call_once(|| $crate::experiment::register($name, $default, &VALUE));
        VALUE.load(::std::sync::atomic::Ordering::Relaxed)
    }};
}

/// Keeps `value` up to date.
pub fn register(name: &'static str, default: u64, value: &'static AtomicU64) {
    let Ok(path) = std::env::var("EXPERIMENTS") else {
        return;
    };
    let mut switches = SWITCHES.lock().unwrap_or_else(PoisonError::into_inner);
    switches.push((name, default, value));
    let is_first = switches.len() == 1;
    drop(switches);
    refresh(&path);
    if is_first {
        std::thread::spawn(move || {
            loop {
                std::thread::sleep(std::time::Duration::from_millis(80));
                refresh(&path);
            }
        });
    }
}

fn refresh(path: &str) {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    for (name, default, value) in &*SWITCHES.lock().unwrap_or_else(PoisonError::into_inner) {
        let given = text.split(',').rev().find_map(|pair| {
            pair.trim()
                .strip_prefix(name)?
                .strip_prefix('=')?
                .parse()
                .ok()
        });
        value.store(given.unwrap_or(*default), Ordering::Relaxed);
    }
}
