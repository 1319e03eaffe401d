/** What a program hands a host over its edge. */
import { setTimeout as after } from 'node:timers/promises';
import { afterAll, expect, it } from 'vitest';
import { temporaryDirectory } from '../../test/support/temporary.ts';
import type { host as own } from '../core/contracts/index.ts';
import type { Effects, Actor, ActorInput } from '../core/ports/index.ts';
import { defineContract, type Envelope, makeEnvelope } from '../core/protocol/index.ts';
import { Type } from 'typebox';
import { openHost, type OpenHost } from './open-host.ts';

const Keep = defineContract('shelf.intent.keep.v1', Type.Object({ what: Type.Unknown() }));
const Pass = defineContract(
  'shelf.intent.pass.v1',
  Type.Object({ to: Type.String(), length: Type.Integer() }),
);

class Shelf implements Actor {
  readonly name = 'shelf';
  readonly recordVersion = 1;
  readonly contracts = [Keep, Pass];

  load(): void {}

  handle(input: ActorInput, _: unknown, out: Effects): void {
    if (input.kind !== 'message') return;
    const { type, data } = input.envelope;
    if (type === Keep.type) return out.answer('kept');
    const { to, length } = data as { to: string; length: number };
    out.send({ contract: Keep, data: { what: 'a'.repeat(length) }, audience: to, subject: 'keep' });
  }

  query(): null {
    return null;
  }
}

const host = await openHost({ realm: 'edge', name: 'only', rooms: [() => new Shelf()] });
afterAll(() => host.close());

const say = (what: unknown): Promise<unknown> =>
  host.say(Keep, { what }).catch((error: Error) => error.message);

function nested(levels: number): unknown {
  return levels === 0 ? 1 : [nested(levels - 1)];
}

it('rejects options without a realm or a name before anything is opened', async () => {
  for (const plan of [{}, { realm: 'edge' }, { realm: 'a b', name: 'c' }]) {
    await expect(openHost(plan as unknown as Parameters<typeof openHost>[0])).rejects.toThrow(
      /^a host needs a name, and a realm/,
    );
  }
});

it('rejects invalid message data with its path, and keeps running', async () => {
  const cycle: Record<string, unknown> = {};
  cycle['again'] = cycle;
  const refused: [unknown, RegExp][] = [
    [{ order: [1, { total: 10n }] }, /: \/what\/order\/1\/total is a BigInt/],
    [{ price: Number.NaN }, /: \/what\/price is NaN/],
    [{ at: new Date(0) }, /: \/what\/at is .*Date/],
    [cycle, /: \/what\/again/],
    [nested(70), /: it is deeper than 64 levels$/],
    ['a'.repeat(262_145), /: \/what: a string is longer than 256 KiB$/],
  ];
  for (const [what, why] of refused) {
    const answer = await say(what);
    expect(answer).toMatch(/^shelf\.intent\.keep\.v1 was rejected \(invalid\): /);
    expect(answer).toMatch(why);
  }
  expect(await say({ price: 1.5, left: undefined, all: nested(60) })).toBe('kept');
  // A run has thousands of tasks.
  expect(await say(Array.from({ length: 5 }, () => 'a'.repeat(250_000)))).toBe('kept');
});

it('also validates an envelope that the caller built itself', () => {
  const [time, id] = [Date.now(), '0'.repeat(32) as Envelope['id']];
  const spoken = { id, source: host.address, time, subject: '', audience: host.address };
  expect(host.deliver(makeEnvelope(Keep, { what: 1n }, spoken))).toMatchObject({
    ok: false,
    refusal: { reason: 'invalid' },
  });
});

it('a message that no bus can carry is a dead letter at once, with the reason, whichever end is the hub', async ({
  annotate,
}) => {
  await annotate('opens two hosts with stores on disk');
  const home = temporaryDirectory('edge');
  const open = (name: string): Promise<OpenHost> =>
    openHost({ realm: 'edge', name, home, rooms: [() => new Shelf()] });
  const [hub, spoke] = [await open('hub'), await open('spoke')];
  for (const [from, to] of [
    [hub, spoke],
    [spoke, hub],
  ] as const) {
    await from.say(Pass, { to: to.address, length: 262_145 });
    let letters: readonly own.DeadLetter[] = [];
    while (letters.length === 0) {
      await after(2);
      ({ letters } = (await from.ask('host', { kind: 'dead-letters', after: null })) as {
        letters: own.DeadLetter[];
      });
    }
    expect(letters).toMatchObject([{ kind: 'out', type: Keep.type, reason: 'invalid' }]);
    expect(letters[0]!.detail).toMatch(/cannot be sent: \/what: a string is longer than 256 KiB$/);
  }
  await hub.close();
  await spoke.close();
});
