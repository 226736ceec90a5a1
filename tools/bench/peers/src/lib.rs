//! The peer stream: generator, dedupe, fold and checks, shared by `limit` and `timely`.
//! A [`Part`] owns some of the customers and folds events in batches.
pub mod fold;
pub mod generator;
pub use fold::Part;
pub use generator::{Event, Generator};

/// FNV-1a over the customers' counts.
pub fn fnv(counts: &[u32]) -> u64 {
    let mut h = 0xcbf2_9ce4_8422_2325u64;
    for &c in counts {
        for b in (c as u64).to_le_bytes() {
            h = (h ^ b as u64).wrapping_mul(0x100_0000_01b3);
        }
    }
    h
}

/// The result of all parts as a line of JSON, which `footfall bench` reads. `features` is the sum of
/// all features: without a use, the compiler would leave them out.
pub fn report(n: u64, c: u64, parts: &[Part], seconds: f64) -> String {
    let mut counts = vec![0u32; c as usize];
    let (mut features, mut customers, mut bytes) = (0.0, 0, 0);
    for p in parts {
        p.visit(|id, count| {
            let digits = std::str::from_utf8(&id.to_le_bytes()[1..8]).unwrap().parse::<usize>().unwrap();
            counts[digits] = count;
        });
        features += p.features;
        customers += p.len();
        bytes += p.bytes();
    }
    let (rate, each, check) = (n as f64 / seconds, bytes / customers.max(1), fnv(&counts));
    format!(r#"{{"events_per_second":{rate:.0},"bytes_per_customer":{each},"check":"{check:016x}","features":{features:.3}}}"#)
}

/// N and C from the command line.
pub fn args() -> (u64, u64) {
    let mut a = std::env::args().skip(1).map(|s| s.parse().expect("a number"));
    (a.next().unwrap_or(2_000_000), a.next().unwrap_or(100_000))
}
