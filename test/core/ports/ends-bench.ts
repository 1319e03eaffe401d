/**
 * One bus made of the ends of several hosts: whoever receives is on one of the others, in turns,
 * whoever only sends is on the first. What the suites send crosses a real connection, sealed, once
 * or twice. Names are the suites' own; on the wire each is a part of its host.
 */
import { vi } from 'vitest';
import type { Bus, Membership } from '../../../src/core/ports/index.ts';
import type { ConsumerNotice, Envelope, Refusal } from '../../../src/core/protocol/index.ts';
import { testEnvelope } from '../../runtime/bus/terms.ts';
import type { BusBench, MakeBus } from './bus-bench.ts';

export interface End {
  /** `host:r/<host>` */
  readonly name: string;
  readonly bus: Bus & Membership;
}

/** What all ends are opened with. */
export interface EndOptions {
  readonly now: () => number;
  readonly onUndelivered: (envelope: Envelope, refusal: Refusal) => void;
  readonly onConsumer: (notice: ConsumerNotice) => void;
  readonly queueMax?: number;
}

export interface Opened {
  readonly ends: readonly End[];
  readonly close: () => Promise<void>;
}

/** `dispose`: after each test. Timers have to be the test's. */
export function busOfEnds(open: (options: EndOptions) => Opened): {
  readonly make: MakeBus;
  readonly dispose: () => Promise<void>;
} {
  const opened: Opened[] = [];
  const make = (queueMax?: number): BusBench => {
    let [time, moves] = [Date.now(), 0];
    const now = (): number => time;
    const undelivered: { envelope: Envelope; refusal: Refusal }[] = [];
    const notices: ConsumerNotice[] = [];
    const all = open({
      now,
      onUndelivered(envelope, refusal) {
        moves += 1;
        undelivered.push({
          envelope: withoutHost(envelope),
          refusal: { ...refusal, detail: shortened(refusal.detail) },
        });
      },
      onConsumer: (notice) =>
        void notices.push({
          ...notice,
          address: shortened(notice.address),
          detail: shortened(notice.detail),
        }),
      ...(queueMax === undefined ? {} : { queueMax }),
    });
    opened.push(all);
    const { ends } = all;
    const first = ends[0]!;
    const places = new Map<string, End>();
    const placed = (address: string): End => {
      if (!places.has(address)) places.set(address, ends[1 + (places.size % (ends.length - 1))]!);
      return places.get(address)!;
    };
    /** As a part of its host; a group, a topic or a pool is the same everywhere. */
    const long = (address: string): string =>
      address.startsWith('host:') ? address.replace('host:r', placed(address).name) : address;
    // A message to every end and back, behind everything else that is on the way.
    let arrived = 0;
    for (const { name, bus } of ends) bus.attach(name, () => (arrived += 1) > 0);
    const round = async (): Promise<void> => {
      arrived = 0;
      for (const from of ends) {
        for (const to of ends) {
          for (const priority of [3, 0] as const) {
            from.bus.send({ ...testEnvelope(from.name, to.name, 0, priority), time });
          }
        }
      }
      while (arrived < 2 * ends.length ** 2) {
        vi.advanceTimersByTime(1);
        await turn();
      }
    };
    const idle = async (): Promise<void> => {
      for (let [quiet, seen] = [0, moves]; quiet < 2; quiet++) {
        await round();
        if (moves !== seen) [quiet, seen] = [-1, moves];
      }
    };
    const bus: Bus & Membership = {
      send(envelope) {
        const end = places.get(envelope.source) ?? first;
        const source = envelope.source.replace('host:r', end.name);
        end.bus.send({
          ...envelope,
          source,
          audience: long(envelope.audience),
          time: envelope.time || time,
        });
      },
      pressured: (audience) => first.bus.pressured(long(audience)),
      attach(address, receive) {
        const own = address.startsWith('host:')
          ? long(address)
          : `${placed(address).name}/${address}`;
        placed(address).bus.attach(own, (envelope, pull) => {
          moves += 1;
          return receive(withoutHost(envelope), pull);
        });
        if (!address.startsWith('host:')) placed(address).bus.join(own, address);
      },
      detach: (address) => placed(address).bus.detach(long(address)),
      resume: (address) => placed(address).bus.resume(long(address)),
      join: (address, to) => placed(address).bus.join(long(address), to),
      leave: (address, from) => placed(address).bus.leave(long(address), from),
    };
    const pass = async (ms: number): Promise<void> => {
      for (const until = time + ms; time < until; await idle()) {
        const step = Math.min(1000, until - time);
        time += step;
        vi.advanceTimersByTime(step);
      }
    };
    return { bus, idle, now, pass, undelivered, notices, ahead: 256 };
  };
  const dispose = async (): Promise<void> => {
    for (const { close } of opened.splice(0)) await close();
  };
  return { make, dispose };
}

function withoutHost(envelope: Envelope): Envelope {
  return {
    ...envelope,
    source: shortened(envelope.source),
    audience: shortened(envelope.audience),
  };
}

function shortened(text: string): string {
  return text.replace(/host:r\/[0-9a-f]{12}\//g, 'host:r/');
}

function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
