/**
 * A process on the bus of its parent. Its address is the name of its host. Told through its
 * standard channel to send, to refuse and to answer; tells what it received.
 */
import type { Priority } from '../../../src/core/kernel/index.ts';
import { SocketSpoke } from '../../../src/runtime/embedded/bus/socket-spoke.ts';
import { CHILD, HUB, member, nameOf, testEnvelope } from './terms.ts';

export type Order =
  | { readonly do: 'room'; readonly room: number }
  | {
      readonly do: 'send';
      readonly audience: string;
      readonly from: number;
      readonly count: number;
    }
  /** As many, whenever the bus does not say that too much waits. */
  | { readonly do: 'feed'; readonly audience: string; readonly count: number }
  | { readonly do: 'report' };

const ADDRESS = nameOf(CHILD);
const bus = new SocketSpoke({
  identity: member(CHILD).identity,
  hub: nameOf(HUB),
  path: process.argv[2]!,
  now: Date.now,
  onUndelivered: (envelope, refusal) =>
    process.send!({ undelivered: (envelope.data as { n: number }).n, refusal }),
});
const got: number[] = [];
let room = Number.POSITIVE_INFINITY;
let fed = 0;

function feed(audience: string, count: number): void {
  for (const until = Math.min(count, fed + 256); fed < until && !bus.pressured(audience); fed++) {
    bus.send(testEnvelope(ADDRESS, audience, fed));
  }
  if (fed < count) setTimeout(() => feed(audience, count), bus.pressured(audience) ? 1 : 0);
}

bus.attach(ADDRESS, (envelope) => {
  if (room === 0 && envelope.priority > 0) return false;
  if (envelope.priority > 0) room -= 1;
  const { n } = envelope.data as { n: number };
  got.push(n);
  if (envelope.priority === 0 && envelope.source !== ADDRESS) {
    bus.send(testEnvelope(ADDRESS, envelope.source, n, 0));
  }
  return true;
});
for (const to of process.argv.slice(3)) bus.join(ADDRESS, to);

process.on('message', (order: Order) => {
  if (order.do === 'room') {
    room = order.room;
    bus.resume(ADDRESS);
  } else if (order.do === 'send') {
    for (let n = 0; n < order.count; n++) {
      bus.send(testEnvelope(ADDRESS, order.audience, order.from + n, (n % 4) as Priority));
    }
  } else if (order.do === 'feed') {
    feed(order.audience, order.count);
  } else {
    process.send!({ got, fed });
  }
});
process.on('disconnect', () => bus.close());
process.send!('ready');
