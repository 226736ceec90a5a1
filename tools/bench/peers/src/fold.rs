use crate::Event;
use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
use std::ptr;

const _: () = assert!(size_of::<Customer>() == 448);
const DAY: i64 = 86_400_000;
/// Spends are float32 of at least a cent's size, so in units of 2^-30 their sums are exact.
const UNIT: f64 = (1u64 << 30) as f64;
/// Events that are looked up, fetched and folded together.
const BATCH: usize = 32;

/// A day of a customer.
#[repr(C)]
#[derive(Clone, Copy)]
struct Day {
    spend: i64,
    discount: i64,
    departments: u32,
    day: i16,
    visits: u16,
}

#[repr(C)]
#[derive(Clone, Copy)]
struct Basket {
    time: i64,
    gap: f32,
    spend: f32,
    departments: u32,
    share: f32,
}

/// Days that a customer has room for at first; it suffices for most.
const FEW: usize = 6;
/// How many times as many days a customer may have room for.
const UNITS: [u8; 8] = [1, 2, 4, 8, 14, 14, 14, 14];

/// A customer in seven cache lines, of which an event touches three or four. The first has the sums
/// of the windows, which lose the days that leave them, so that no window is ever read whole.
#[repr(C, align(64))]
struct Customer {
    id: u64,
    last: i64,
    interval: f64,
    spend84: i64,
    discount84: i64,
    spend28: i64,
    count: u32,
    departments28: u32,
    /// Days in the windows, and the newest day's place.
    in84: u8,
    in28: u8,
    in7: u8,
    newest: u8,
    /// Which of `UNITS` the customer has, in three bits, and where they are in `more` if not here.
    place: u32,
    days: [Day; FEW],
    baskets: [Basket; 10],
}

impl Customer {
    #[inline(always)]
    fn room(&self) -> u8 {
        UNITS[self.place as usize & 7] * FEW as u8
    }
    /// The place of the next basket.
    #[inline(always)]
    fn next(&self) -> usize {
        self.count as usize % 10
    }
}

/// Memory that never moves, in large pages where there are any. Only what is written to counts.
struct Arena<T> {
    at: *mut T,
    len: usize,
}

const ARENA: usize = 8 << 30;
unsafe extern "C" {
    fn mmap(at: *mut u8, len: usize, prot: i32, flags: i32, fd: i32, offset: i64) -> *mut u8;
    fn madvise(at: *mut u8, len: usize, advice: i32) -> i32;
    fn munmap(at: *mut u8, len: usize) -> i32;
}

impl<T> Arena<T> {
    fn new() -> Self {
        unsafe {
            // PROT_READ|PROT_WRITE, MAP_PRIVATE|MAP_ANONYMOUS|MAP_NORESERVE
            let at = mmap(ptr::null_mut(), ARENA, 3, 0x4022, -1, 0);
            assert!(at as isize != -1, "no memory");
            let up = at.align_offset(2 << 20);
            madvise(at.add(up), ARENA - (2 << 20), 14); // MADV_HUGEPAGE
            Arena { at: at.add(up).cast(), len: 0 }
        }
    }
    #[inline(always)]
    fn add(&mut self, n: usize) -> *mut T {
        assert!((self.len + n) * size_of::<T>() < ARENA - (4 << 20));
        let p = unsafe { self.at.add(self.len) };
        self.len += n;
        p
    }
}
impl<T> Drop for Arena<T> {
    fn drop(&mut self) {
        // The few pages before the aligned start go with the process.
        unsafe { munmap(self.at.cast(), ARENA - (2 << 20)) };
    }
}

/// The last 10,000 IDs: a ring, and for each of some hashes a chain through it, newest first.
/// Places are 16 bits wide and never taken out: one that is too old, or seems younger than the one
/// before it, ends its chain. Only IDs in the ring are compared, so no answer is ever wrong.
struct Recent {
    heads: Box<[u16; Self::HEADS]>,
    before: Box<[u16; Self::RING]>,
    ids: Box<[u64; Self::RING]>,
    now: u16,
    len: u16,
}

impl Recent {
    const WINDOW: u16 = 10_000;
    const HEADS: usize = 1 << 15;
    const RING: usize = 1 << 14;

    fn new() -> Self {
        Recent {
            heads: vec![0; Self::HEADS].try_into().unwrap(),
            before: vec![0; Self::RING].try_into().unwrap(),
            ids: vec![0; Self::RING].try_into().unwrap(),
            now: 0,
            len: 0,
        }
    }

    /// Whether the ID is new; then it is kept.
    #[inline(always)]
    fn add(&mut self, id: u64) -> bool {
        let head = &mut self.heads[(id.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 49) as usize];
        let (mut p, mut youngest) = (*head, 1);
        loop {
            let age = self.now.wrapping_sub(p);
            if age < youngest || age > self.len {
                break;
            }
            if self.ids[p as usize % Self::RING] == id {
                return false;
            }
            p = self.before[p as usize % Self::RING];
            youngest = age + 1;
        }
        self.ids[self.now as usize % Self::RING] = id;
        self.before[self.now as usize % Self::RING] = *head;
        *head = self.now;
        self.now = self.now.wrapping_add(1);
        self.len += (self.len < Self::WINDOW) as u16;
        true
    }
}

/// A part of the customers.
pub struct Part {
    /// Eight bits of the hash and the number, from 1, of a customer; 0 is free.
    slots: Vec<u32>,
    customers: Arena<Customer>,
    more: Arena<[Day; FEW]>,
    free: [Vec<u32>; 8],
    recent: Recent,
    /// The sum of all features.
    pub features: f64,
    out: Box<Output>,
}
unsafe impl Send for Part {}

/// The features of a batch, and the values that they are computed from.
#[repr(C, align(64))]
struct Output {
    spend28: [f64; BATCH],
    spend84: [f64; BATCH],
    discount84: [f64; BATCH],
    recency: [f64; BATCH],
    interval: [f64; BATCH],
    features: Features,
}

pub type Features = [[f32; BATCH]; 10];

#[inline(always)]
fn hash(id: u64) -> u64 {
    let m = ((id ^ 0xA076_1D64_78BD_642F) as u128) * 0xE703_7ED1_A0B4_28DB;
    (m as u64) ^ (m >> 64) as u64
}

/// The part of `parts` that has the customer.
#[inline(always)]
pub fn part_of(id: u64, parts: usize) -> usize {
    ((hash(id) >> 32) * parts as u64 >> 32) as usize
}

/// ln(1 + x) for x >= 0 of which 1 + x is exact, within one unit in the last place or so; no
/// branches, so that a batch is computed in vectors.
#[inline(always)]
fn ln1p(x: f64) -> f64 {
    let b = (x + 1.0).to_bits();
    // The exponent such that the rest is in [sqrt(1/2), sqrt(2)).
    let t = b.wrapping_sub(0x3FE6_A09E_0000_0000);
    let e = t >> 52;
    let m = f64::from_bits(b.wrapping_sub(e << 52));
    let k = f64::from_bits(e | 0x4330_0000_0000_0000) - 4503599627370496.0;
    let f = m - 1.0;
    let s = f / (2.0 + f);
    let z = s * s;
    let w = z * z;
    let t1 = w * (3.999999999940941908e-01 + w * (2.222219843214978396e-01 + w * 1.531383769920937332e-01));
    let t2 = z * (6.666666666666735130e-01 + w * (2.857142874366239149e-01 + w * (1.818357216161805012e-01 + w * 1.479819860511658591e-01)));
    let r = t2 + t1;
    let h = 0.5 * f * f;
    k * 6.93147180369123816490e-01 - ((h - (s * (h + r) + k * 1.90821492927058770002e-10)) - f)
}

impl Default for Part {
    fn default() -> Self {
        Self::new()
    }
}

impl Part {
    pub fn new() -> Self {
        Part {
            slots: vec![0; 1 << 12],
            customers: Arena::new(),
            more: Arena::new(),
            free: Default::default(),
            recent: Recent::new(),
            features: 0.0,
            out: Box::new(unsafe { std::mem::zeroed() }),
        }
    }

    pub fn len(&self) -> usize {
        self.customers.len
    }
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// Memory that customers hold.
    pub fn bytes(&self) -> usize {
        self.slots.len() * 4 + self.customers.len * size_of::<Customer>() + self.more.len * size_of::<[Day; FEW]>()
    }
    pub fn visit(&self, mut f: impl FnMut(u64, u32)) {
        for i in 0..self.customers.len {
            let c = unsafe { &*self.customers.at.add(i) };
            f(c.id, c.count);
        }
    }

    /// Folds events in order and calls `emit` with the features of each batch: ten rows, and the
    /// number of events.
    #[inline(always)]
    pub fn fold(&mut self, events: &[Event], mut emit: impl FnMut(&Features, usize)) {
        for batch in events.chunks(BATCH) {
            let n = unsafe { self.batch(batch) };
            emit(&self.out.features, n);
        }
    }

    #[inline(never)]
    unsafe fn batch(&mut self, events: &[Event]) -> usize {
        unsafe {
            // Drop duplicates, and prefetch the places of the customers in the index.
            let mut fresh = [(0u32, 0u32); BATCH];
            let mut n = 0;
            let mask = self.slots.len() - 1;
            for (i, e) in events.iter().enumerate() {
                let h = hash(e.customer) as u32;
                _mm_prefetch::<_MM_HINT_T0>(self.slots.as_ptr().add(h as usize & mask).cast());
                fresh[n] = (i as u32, h);
                n += self.recent.add(e.id) as usize;
            }

            // Prefetch the customers' first cache lines while others are looked up.
            let mut who = [ptr::null_mut::<Customer>(); BATCH];
            for j in 0..n {
                let c = self.find(fresh[j].1, events[fresh[j].0 as usize].customer, false);
                who[j] = c;
                _mm_prefetch::<_MM_HINT_T0>(c.cast());
            }
            // The first lines say if it is the right customer, and where its days and baskets are.
            for j in 0..n {
                let e = &events[fresh[j].0 as usize];
                if (*who[j]).id != e.customer {
                    who[j] = self.find(fresh[j].1, e.customer, true);
                }
                let c = &*who[j];
                let basket = ptr::from_ref(c.baskets.get_unchecked(c.next())).cast::<i8>();
                _mm_prefetch::<_MM_HINT_T0>(basket);
                _mm_prefetch::<_MM_HINT_T0>(basket.add(23));
                let days = self.days(who[j]);
                let day = |back: u8| {
                    let at = c.newest as i32 - back as i32;
                    days.offset(if at < 0 { at + c.room() as i32 } else { at } as isize).cast::<i8>()
                };
                _mm_prefetch::<_MM_HINT_T0>(day(0));
                _mm_prefetch::<_MM_HINT_T0>(day(0).add(47));
                if e.time as u64 / DAY as u64 > c.last as u64 / DAY as u64 {
                    for old in [day(c.in28.max(1) - 1), day(c.in84.max(1) - 1)] {
                        _mm_prefetch::<_MM_HINT_T0>(old);
                        _mm_prefetch::<_MM_HINT_T0>(old.add(23));
                    }
                }
            }
            let mut logs = [0f64; BATCH];
            for j in 0..n {
                logs[j] = events[fresh[j].0 as usize].spend as f64;
            }
            for l in &mut logs {
                *l = ln1p(*l);
            }
            for j in 0..n {
                self.one(who[j], &events[fresh[j].0 as usize], logs[j] as f32, j);
            }
            self.finish(n);
            n
        }
    }

    /// Where the customer's days are.
    #[inline(always)]
    unsafe fn days(&self, c: *mut Customer) -> *mut Day {
        unsafe {
            let few = (&raw mut (*c).days).cast::<Day>();
            if (*c).place != 0 {
                self.more.at.add((*c).place as usize >> 3).cast()
            } else {
                few
            }
        }
    }

    /// The customer with that hash, new if there is none. Unless `sure`, another one may come that
    /// has the same eight bits of it.
    #[inline(always)]
    unsafe fn find(&mut self, h: u32, id: u64, sure: bool) -> *mut Customer {
        unsafe {
            let mask = self.slots.len() - 1;
            let mut i = h as usize & mask;
            loop {
                let slot = *self.slots.get_unchecked(i);
                if slot == 0 {
                    return self.create(i, h, id);
                }
                if (slot ^ h) >> 24 == 0 {
                    let c = self.customers.at.add((slot & 0xFF_FFFF) as usize - 1);
                    if !sure || (*c).id == id {
                        return c;
                    }
                }
                i = (i + 1) & mask;
            }
        }
    }

    #[inline(never)]
    unsafe fn create(&mut self, slot: usize, h: u32, id: u64) -> *mut Customer {
        unsafe {
            let c = self.customers.add(1); // all zeros
            (*c).id = id;
            let number = self.customers.len;
            assert!(number < 1 << 24);
            self.slots[slot] = h & 0xFF00_0000 | number as u32;
            if number * 5 > self.slots.len() * 4 {
                self.slots = vec![0; self.slots.len() * 2];
                let mask = self.slots.len() - 1;
                for number in 0..number {
                    let h = hash((*self.customers.at.add(number)).id) as u32;
                    let mut i = h as usize & mask;
                    while self.slots[i] != 0 {
                        i = (i + 1) & mask;
                    }
                    self.slots[i] = h & 0xFF00_0000 | (number + 1) as u32;
                }
            }
            c
        }
    }

    /// Gives a customer whose places are all in use more of them.
    #[cold]
    #[inline(never)]
    unsafe fn grow(&mut self, c: *mut Customer) {
        unsafe {
            let (old, room, class) = (self.days(c), (*c).room() as usize, (*c).place as usize & 7);
            let units = UNITS[class + 1] as usize;
            let new = self.free[class + 1].pop().unwrap_or_else(|| {
                self.more.add(units);
                (self.more.len - units) as u32
            });
            let to = self.more.at.add(new as usize).cast::<Day>();
            for k in 0..room {
                *to.add(k) = *old.add(((*c).newest as usize + 1 + k) % room);
            }
            if class > 0 {
                self.free[class].push((*c).place >> 3);
            }
            (*c).place = new << 3 | (class + 1) as u32;
            (*c).newest = room as u8 - 1;
        }
    }

    #[inline(always)]
    unsafe fn one(&mut self, who: *mut Customer, e: &Event, log: f32, j: usize) {
        unsafe {
            let c = &mut *who;
            let first = c.count == 0;
            let time = e.time.max(c.last);
            let (day, last) = ((time as u64 / DAY as u64) as i32, (c.last as u64 / DAY as u64) as i32);
            let (mut gap, mut recency) = (0.0, 84.0);
            if !first {
                gap = (time - c.last) as f64 / DAY as f64;
                recency = if gap < 84.0 { gap } else { 84.0 };
            }
            let (spend, discount) = ((e.spend as f64 * UNIT) as i64, (e.discount as f64 * UNIT) as i64);
            let mut days = self.days(who);
            if day > last {
                if !first {
                    let g = (day - last) as f64;
                    c.interval = if c.interval > 0.0 { 0.85 * c.interval + 0.15 * g } else { g };
                }
                let (newest, room) = (c.newest as i32, c.room() as i32);
                let back = |n: u8| {
                    let at = newest + 1 - n as i32;
                    &*days.offset(if at < 0 { at + room } else { at } as isize)
                };
                if day - last >= 84 {
                    (c.in84, c.in28, c.in7) = (0, 0, 0);
                    (c.spend84, c.discount84, c.spend28, c.departments28) = (0, 0, 0, 0);
                } else {
                    while c.in84 > 0 && back(c.in84).day as i32 <= day - 84 {
                        c.spend84 -= back(c.in84).spend;
                        c.discount84 -= back(c.in84).discount;
                        c.in84 -= 1;
                    }
                    if day - last >= 28 {
                        (c.in28, c.in7, c.spend28, c.departments28) = (0, 0, 0, 0);
                    } else {
                        let before = c.in28;
                        while c.in28 > 0 && back(c.in28).day as i32 <= day - 28 {
                            c.spend28 -= back(c.in28).spend;
                            c.in28 -= 1;
                        }
                        if c.in28 < before {
                            c.departments28 = (1..=c.in28).fold(0, |m, n| m | back(n).departments);
                        }
                        if day - last >= 7 {
                            c.in7 = 0;
                        }
                        while c.in7 > 0 && back(c.in7).day as i32 <= day - 7 {
                            c.in7 -= 1;
                        }
                    }
                }
                if c.in84 == c.room() {
                    self.grow(who);
                    days = self.days(who);
                }
                c.newest = if c.newest + 1 == c.room() { 0 } else { c.newest + 1 };
                *days.add(c.newest as usize) = Day {
                    spend,
                    discount,
                    departments: e.departments,
                    day: day as i16,
                    visits: 1,
                };
                c.in84 += 1;
                c.in28 += 1;
                c.in7 += 1;
            } else {
                let d = &mut *days.add(c.newest as usize);
                d.spend += spend;
                d.discount += discount;
                d.departments |= e.departments;
                d.visits = d.visits.wrapping_add(1);
            }
            c.spend84 += spend;
            c.discount84 += discount;
            c.spend28 += spend;
            c.departments28 |= e.departments;
            let next = c.next();
            *c.baskets.get_unchecked_mut(next) = Basket {
                time,
                gap: gap as f32,
                spend: log,
                departments: e.departments,
                share: if e.spend > 0.0 { e.discount / e.spend } else { 0.0 },
            };
            c.count += 1;
            c.last = time;

            let o = &mut *self.out;
            o.spend84[j] = c.spend84 as f64 * (1.0 / UNIT);
            o.spend28[j] = c.spend28 as f64 * (1.0 / UNIT);
            o.discount84[j] = c.discount84 as f64 * (1.0 / UNIT);
            o.recency[j] = recency;
            o.interval[j] = c.interval;
            o.features[1][j] = c.in7 as f32;
            o.features[2][j] = c.in28 as f32;
            o.features[3][j] = c.in84 as f32;
            o.features[8][j] = c.departments28.count_ones() as f32;
        }
    }

    /// The features that take divisions and logarithms, of the whole batch; then their sum.
    #[inline(always)]
    fn finish(&mut self, n: usize) {
        let o = &mut *self.out;
        for j in 0..BATCH {
            o.features[0][j] = o.recency[j] as f32;
            o.features[4][j] = ln1p(o.spend28[j]) as f32;
            o.features[5][j] = ln1p(o.spend84[j]) as f32;
            o.features[6][j] = o.interval[j] as f32;
            let i = if o.interval[j] > 0.5 { o.interval[j] } else { 0.5 };
            let r = o.recency[j] / i;
            o.features[7][j] = if r < 20.0 { r } else { 20.0 } as f32;
            let share = o.discount84[j] / o.spend84[j];
            o.features[9][j] = if o.spend84[j] > 0.0 { share } else { 0.0 } as f32;
        }
        let mut sums = [0f64; 8];
        for f in &mut o.features {
            f[n..].fill(0.0);
            for k in 0..BATCH / 8 {
                for l in 0..8 {
                    sums[l] += f[8 * k + l] as f64;
                }
            }
        }
        self.features += sums.iter().sum::<f64>();
    }
}
