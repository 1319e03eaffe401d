/**
 * A real host in a process of its own, which finds the others of its home by itself, or those of
 * its realm over NATS. Told by its parent what to give away; says what it holds. Arguments: what it
 * is called, the home, the address of a server.
 */
import { join } from 'node:path';
import { openHost } from '../../../src/entry/index.ts';
import { host as own } from '../../../src/core/contracts/index.ts';
import type {
  Context,
  Effects,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../src/core/ports/index.ts';
import { KeyChain, succeedKey } from '../../../src/core/protocol/index.ts';
import { openSeed } from '../../../src/runtime/embedded/index.ts';
import { crypto, Give, Note, REALM } from './terms.ts';

export type Order =
  | { readonly do: 'give'; readonly from: number; readonly count: number; readonly to: string }
  /** Its next key signs from that time on. */
  | { readonly do: 'rotate'; readonly from: number }
  | { readonly do: 'report' };
export interface Report {
  /** How often each note was handled. */
  readonly notes: Readonly<Record<string, number>>;
  /** Durable messages that nobody acknowledged yet. */
  readonly owed: number;
  /** Why messages were given up. */
  readonly dead: readonly string[];
  readonly broken: number;
}

const DAY = 24 * 60 * 60 * 1000;
const [name, home, nats] = process.argv.slice(2) as [string, string, string | undefined];

/** Gives notes to another host when it is told to, and counts those that it gets. */
class Notes implements Actor {
  readonly name = 'notes';
  readonly recordVersion = 1;
  readonly contracts = [Give, Note];
  readonly counts: Record<string, number> = {};

  load(records: Iterable<StoredRecord>): void {
    for (const { key, value } of records) this.counts[key] = value as number;
  }

  handle(input: ActorInput, _: Context, out: Effects): void {
    if (input.kind !== 'message') return;
    if (input.envelope.type === Note.type) {
      const { n } = input.envelope.data as { readonly n: number };
      this.counts[n] = (this.counts[n] ?? 0) + 1;
      return out.put('note', String(n), this.counts[n]);
    }
    const { from, count, to } = input.envelope.data as {
      readonly from: number;
      readonly count: number;
      readonly to: string;
    };
    for (let n = from; n < from + count; n++) {
      out.send({ contract: Note, data: { n }, audience: to, subject: 'note', priority: 2 });
    }
  }

  query(): Record<string, number> {
    return this.counts;
  }
}

let broken = 0;
const host = await openHost({
  realm: REALM,
  name,
  home,
  ...(nats === undefined ? {} : { nats }),
  rooms: [() => new Notes()],
  telemetry: {
    measure: (what, value) =>
      void (what.startsWith('skein_bus_broken_connections_total') && (broken += value)),
  },
});

process.on('message', (order: Order) => void obey(order));
process.on('disconnect', () => process.exit());

async function obey(order: Order): Promise<void> {
  if (order.do === 'rotate') {
    const { from } = order;
    const chain = new KeyChain(
      openSeed(join(home, 'hosts', host.address.slice(-12), 'identity.seed'), name, crypto),
      crypto,
    );
    const next = { member: host.address, from, until: from + DAY, key: chain.key(host.address, 1) };
    const refused = await host.member!.members.append(succeedKey(next, chain.key(host.address, 0)));
    process.send!({ rotated: refused });
  } else if (order.do === 'give') {
    const { from, count, to } = order;
    await host.say(Give, { from, count, to });
    process.send!({ given: from });
  } else {
    const outbox = (await host.ask(own.HOST_ACTOR, { kind: 'outbox' })) as {
      peers: readonly { pending: number }[];
    };
    const letters = (await host.ask(own.HOST_ACTOR, { kind: 'dead-letters', after: null })) as {
      letters: own.DeadLetter[];
    };
    const notes = (await host.ask('notes', null)) as Record<string, number>;
    const owed = outbox.peers.reduce((sum, { pending }) => sum + pending, 0);
    const dead = letters.letters.map(({ reason, detail }) => `${reason}: ${detail}`);
    process.send!({ report: { notes, owed, dead, broken } satisfies Report });
  }
}
process.send!('ready');
