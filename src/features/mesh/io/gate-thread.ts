/** Entry of the gate's thread: it never turns an event loop, it sleeps on a shared number until the next instant. */
import { type MessagePort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { commitParked, type Fired, type GateOrder, type GateStart } from './gate.ts';
import { machineMs } from './machine-time.ts';

const { port, bell, held, committing } = workerData as GateStart & { readonly port: MessagePort; readonly bell: Int32Array };
// Reading this clock costs 30 ns and no object; both count nanoseconds of the machine since it started. Of many readings the largest:
// a thread that is stopped between the two would fire late for ever.
const ahead = Math.max(...Array.from({ length: 16 }, () => machineMs() - performance.now()));
const orders = new Map<number, GateOrder>();
/** Awake before T, because to be woken takes up to some ms on a busy machine, and who runs already is not waiting: twice as early as it
 *  was late of late. A quiet machine has its cores to itself until then. */
const [EARLY_MS_MIN, EARLY_MS_MAX] = [0.2, 2];
let earlyMs = EARLY_MS_MAX;
/** Tables of one operation: their instants differ by how the clock was read. */
const TOGETHER_MS = 1;

function fire(order: GateOrder): Fired {
  const { id, at } = order;
  while (performance.now() + ahead < at);
  Atomics.add(committing, 0, 1);
  const lateUs = Math.round((performance.now() + ahead - at) * 1000);
  commitParked(order, held, () => Math.round((performance.now() + ahead - at) * 1000));
  return { id, lateUs };
}

port.postMessage(null); // awake
for (let isOpen = true; isOpen;) {
  const rung = Atomics.load(bell, 0);
  for (let heard = receiveMessageOnPort(port); heard !== undefined; heard = receiveMessageOnPort(port)) {
    const order = heard.message as GateOrder | { readonly id: number; readonly at: null } | null;
    if (order === null) isOpen = false;
    else if (order.at === null) orders.delete(order.id);
    else orders.set(order.id, order);
  }
  let next: GateOrder | null = null;
  for (const order of orders.values()) if (next === null || order.at < next.at) next = order;
  const wakeAt = next === null ? Infinity : next.at - earlyMs;
  const wait = wakeAt - (performance.now() + ahead);
  if (!isOpen) break;
  if (next === null || wait > 0) {
    if (Atomics.wait(bell, 0, rung, wait) !== 'timed-out') continue;
    const lateMs = performance.now() + ahead - wakeAt;
    earlyMs = Math.min(EARLY_MS_MAX, Math.max(EARLY_MS_MIN, 0.8 * earlyMs, 2 * lateMs));
  } else {
    // First everybody commits, then it is said: whoever hears it may take this thread's core.
    const { at } = next;
    const due = [...orders.values()].filter((order) => order.at - at < TOGETHER_MS);
    for (const fired of due.map(fire)) {
      orders.delete(fired.id);
      port.postMessage(fired);
    }
  }
}
port.close();
