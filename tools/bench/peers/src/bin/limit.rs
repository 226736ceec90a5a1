//! The limit: two threads, each with half of the customers. Each generates every other chunk of the
//! stream and hands the other thread its customers' events; both fold all chunks in order.
use peers::{Event, Generator, Part, fold::part_of, report};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::time::Instant;

const CHUNK: u64 = 2048;
const AHEAD: usize = 4;

fn receive(r: &Receiver<Vec<Event>>) -> Option<Vec<Event>> {
    for tries in 0.. {
        match r.try_recv() {
            Ok(v) => return Some(v),
            Err(TryRecvError::Disconnected) => return None,
            Err(TryRecvError::Empty) if tries < 2000 => std::hint::spin_loop(),
            Err(TryRecvError::Empty) => std::thread::yield_now(),
        }
    }
    None
}

fn worker(
    me: u64,
    g: Generator,
    to: SyncSender<Vec<Event>>,
    from: Receiver<Vec<Event>>,
    back: SyncSender<Vec<Event>>,
    mut empty: Receiver<Vec<Event>>,
) -> Part {
    let mut part = Part::new();
    let chunks = g.n.div_ceil(CHUNK);
    let mut own = std::collections::VecDeque::new();
    let mut spare: Vec<Vec<Event>> = Vec::new();
    let mut next = me;
    let mut make = |own: &mut std::collections::VecDeque<Vec<Event>>, spare: &mut Vec<Vec<Event>>, empty: &mut Receiver<Vec<Event>>| {
        if next >= chunks {
            return;
        }
        let mut out = [spare.pop().unwrap_or_default(), empty.try_recv().unwrap_or_default()];
        for o in &mut out {
            o.clear();
            o.reserve(CHUNK as usize);
        }
        let (mut n, at) = ([0usize; 2], [out[0].as_mut_ptr(), out[1].as_mut_ptr()]);
        g.run(next * CHUNK, ((next + 1) * CHUNK).min(g.n), |e| unsafe {
            let other = (part_of(e.customer, 2) as u64 ^ me) as usize;
            at[other].add(n[other]).write(e);
            n[other] += 1;
        });
        for (o, n) in out.iter_mut().zip(n) {
            unsafe { o.set_len(n) };
        }
        let [mine, theirs] = out;
        own.push_back(mine);
        to.send(theirs).unwrap();
        next += 2;
    };
    for _ in 1..AHEAD {
        make(&mut own, &mut spare, &mut empty);
    }
    for chunk in 0..chunks {
        if chunk % 2 == me {
            make(&mut own, &mut spare, &mut empty);
            let events = own.pop_front().unwrap();
            part.fold(&events, |_, _| ());
            spare.push(events);
        } else {
            let events = receive(&from).unwrap();
            part.fold(&events, |_, _| ());
            let _ = back.try_send(events);
        }
    }
    part
}

fn main() {
    let (n, c) = peers::args();
    let g = Generator { n, c };
    let start = Instant::now();
    let (to1, from0) = sync_channel(AHEAD);
    let (to0, from1) = sync_channel(AHEAD);
    let (back1, empty0) = sync_channel(AHEAD);
    let (back0, empty1) = sync_channel(AHEAD);
    let other = std::thread::spawn(move || worker(1, g, to0, from0, back0, empty1));
    let mine = worker(0, g, to1, from1, back1, empty0);
    let parts = [mine, other.join().unwrap()];
    let seconds = start.elapsed().as_secs_f64();
    println!("{}", report(n, c, &parts, seconds));
}
