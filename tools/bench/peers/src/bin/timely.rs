//! The peer stream in timely dataflow with two workers. An epoch is a chunk of the stream; the
//! workers take turns to generate them. Events are exchanged by the hash of their customer to the
//! keyed operator, which folds an epoch once it is complete and emits ten features an event.
use peers::{Event, Generator, Part, fold::part_of, report};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Instant;
use timely::dataflow::channels::pact::{Exchange, Pipeline};
use timely::dataflow::operators::{Operator, Probe};
use timely::dataflow::{InputHandle, ProbeHandle};

const EPOCH: u64 = 8192;
const AHEAD: u64 = 6;

/// Gives the part back when the dataflow has ended.
struct Owned(Option<Part>, Arc<Mutex<Vec<Part>>>);
impl Drop for Owned {
    fn drop(&mut self) {
        self.1.lock().unwrap().extend(self.0.take());
    }
}

fn main() {
    let (n, c) = peers::args();
    let g = Generator { n, c };
    let parts = Arc::new(Mutex::new(Vec::new()));
    let all = parts.clone();
    let start = Instant::now();
    let guards = timely::execute(timely::Config::process(2), move |worker| {
        let (me, all) = (worker.index() as u64, all.clone());
        let mut input = InputHandle::new();
        let probe = ProbeHandle::new();
        worker.dataflow::<u64, _, _>(|scope| {
            input
                .to_stream(scope)
                .unary_frontier(Exchange::new(|e: &Event| part_of(e.customer, 2) as u64), "fold", |_, _| {
                    let mut part = Owned(Some(Part::new()), all);
                    let mut open = BTreeMap::new();
                    move |(input, frontier), output| {
                        // for_each_stamp would sort, and so mix up the order within an epoch.
                        input.for_each(|cap, data| {
                            if let Some(cap) = cap.retain_least(output.output_index()) {
                                let epoch = *cap.time();
                                open.entry(epoch).or_insert_with(|| (cap, Vec::new())).1.push(std::mem::take(data));
                            }
                        });
                        while let Some(e) = open.first_entry() {
                            if frontier.less_equal(e.key()) {
                                break;
                            }
                            let (cap, batches): (_, Vec<Vec<Event>>) = e.remove();
                            let mut session = output.session(&cap);
                            for b in &batches {
                                part.0.as_mut().unwrap().fold(b, |f, n| {
                                    for j in 0..n {
                                        session.give(std::array::from_fn::<f32, 10, _>(|k| f[k][j]));
                                    }
                                });
                            }
                        }
                    }
                })
                .container::<Vec<[f32; 10]>>()
                .unary(Pipeline, "discard", |_, _| {
                    move |input,
                          output: &mut timely::dataflow::operators::generic::OutputBuilderSession<
                        '_,
                        u64,
                        timely::container::CapacityContainerBuilder<Vec<()>>,
                    >| {
                        let _ = &output;
                        input.for_each(|_, rows| rows.clear());
                    }
                })
                .probe_with(&probe);
        });
        let mut events = Vec::with_capacity(EPOCH as usize);
        for epoch in 0..n.div_ceil(EPOCH) {
            if epoch % 2 == me {
                g.run(epoch * EPOCH, ((epoch + 1) * EPOCH).min(n), |e| events.push(e));
                input.send_batch(&mut events);
            }
            input.advance_to(epoch + 1);
            worker.step();
            while probe.less_than(&(epoch + 1).saturating_sub(AHEAD)) {
                worker.step();
            }
        }
    })
    .unwrap();
    for r in guards.join() {
        r.unwrap();
    }
    let seconds = start.elapsed().as_secs_f64();
    println!("{}", report(n, c, &parts.lock().unwrap(), seconds));
}
