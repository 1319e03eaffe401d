/**
 * The entry point of the "gate" thread, which commits a mesh host's prepared agents at an operation's target time T (see
 * `gate.ts`). The host posts an order for each batch of agents, and increments the shared counter `bell` to wake this thread. For
 * precise timing the thread uses no event loop: it sleeps in `Atomics.wait` until shortly before T, and then spins. `held` marks
 * the halted agents, which do not commit, and `committing` counts the commits in progress.
 */
import { type MessagePort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { commitParked, type GateFiring, type GateOrder, type GateStart } from './gate.ts';
import { machineMs } from './machine-time.ts';

const { port, bell, held, committing } = workerData as GateStart & { readonly port: MessagePort; readonly bell: Int32Array };
// The offset from `performance.now()` to the machine's monotonic time, in which T is given. `performance.now()` is used because a
// read takes 30 ns and allocates nothing. A sample is too low if the thread is preempted between its two reads, and every commit
// would then be late, so the maximum of many samples is taken.
const clockOffsetMs = Math.max(...Array.from({ length: 16 }, () => machineMs() - performance.now()));
const orders = new Map<number, GateOrder>();
/**
 * Bounds on how early the thread wakes before T, because waking can take milliseconds on a busy machine. The margin adapts to
 * twice the recent wake-up delay, so a quiet machine spins very little.
 */
const EARLY_MS_MIN = 0.2;
const EARLY_MS_MAX = 2;
let earlyMs = EARLY_MS_MAX;
/**
 * Orders whose times are this close together fire as one batch. The orders of one operation have slightly different times,
 * because the host reads the clock offset separately for each.
 */
const TOGETHER_MS = 1;

/** Spins until the order's time, then commits its agents. The host decrements `committing` once it has processed the result. */
function fire(order: GateOrder): GateFiring {
  const { id, at } = order;
  while (performance.now() + clockOffsetMs < at);
  Atomics.add(committing, 0, 1);
  const lateUs = Math.round((performance.now() + clockOffsetMs - at) * 1000);
  commitParked(order, held, () => Math.round((performance.now() + clockOffsetMs - at) * 1000));
  return { id, lateUs };
}

port.postMessage(null); // signals that the thread is ready
/** Each message is an order, the cancellation of an order (`at: null`), or null to close the thread. */
for (let isOpen = true; isOpen;) {
  const bellCount = Atomics.load(bell, 0);
  for (let received = receiveMessageOnPort(port); received !== undefined; received = receiveMessageOnPort(port)) {
    const order = received.message as GateOrder | { readonly id: number; readonly at: null } | null;
    if (order === null) isOpen = false;
    else if (order.at === null) orders.delete(order.id);
    else orders.set(order.id, order);
  }
  let next: GateOrder | null = null;
  for (const order of orders.values()) if (next === null || order.at < next.at) next = order;
  const wakeAt = next === null ? Infinity : next.at - earlyMs;
  const wait = wakeAt - (performance.now() + clockOffsetMs);
  if (!isOpen) break;
  if (next === null || wait > 0) {
    if (Atomics.wait(bell, 0, bellCount, wait) !== 'timed-out') continue;
    const lateMs = performance.now() + clockOffsetMs - wakeAt;
    earlyMs = Math.min(EARLY_MS_MAX, Math.max(EARLY_MS_MIN, 0.8 * earlyMs, 2 * lateMs));
  } else {
    // Commit all due orders before reporting any, because the thread that receives a report may take this thread's core.
    const { at } = next;
    const due = [...orders.values()].filter((order) => order.at - at < TOGETHER_MS);
    for (const fired of due.map(fire)) {
      orders.delete(fired.id);
      port.postMessage(fired);
    }
  }
}
port.close();
