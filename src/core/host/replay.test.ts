import { Type } from 'typebox';
import { describe, expect, it } from 'vitest';
import { type Id, type Json, sha256, utf8 } from '../kernel/index.ts';
import type {
  Context,
  Effects,
  JournaledIncarnation,
  LedgerEntry,
  Actor,
  ActorInput,
} from '../ports/index.ts';
import { defineContract, encodeLedgerHeader, makeEnvelope } from '../protocol/index.ts';
import { replay, actorRandom } from './replay.ts';

const HOST = '0123456789ab';
const id = (n: number): Id => `${HOST}00000001${n.toString(16).padStart(12, '0')}` as Id;

type InputHandler = (input: ActorInput, context: Context, out: Effects) => void;

/** An actor that counts, draws, audits and starts something; `does` takes its place. */
function actor(does: InputHandler = counts): () => Actor {
  return () => ({
    name: 'counter',
    recordVersion: 1,
    contracts: [],
    load: () => {},
    handle: does,
    query: () => null,
  });
}

const Counted = defineContract('test.event.counted.v1', Type.Object({ key: Type.String() }));

const counts: InputHandler = (input, context, out) => {
  const key = input.kind === 'timer' ? input.key : '';
  out.put('count', key, {
    at: context.now,
    drawn: context.random.below(1000),
    id: context.nextId(),
  });
  out.audit({ kind: 'decision', body: { key } });
  const payload = { key };
  out.perform(key, {
    name: 'do',
    kind: 'idempotent',
    payload,
    fence: 1,
    attempt: 1,
    deadline: null,
  });
  out.send({ contract: Counted, data: { key }, audience: 'other', subject: key });
};

/** What a host would have written for two timers in two commits. */
function written(): { life: JournaledIncarnation; entries: LedgerEntry[] } {
  const random = actorRandom('seed', HOST, 'counter', 1);
  const commits = ['a', 'b'].map((key, i) => {
    const ids = [id(2 * i + 1), id(2 * i + 2)];
    const value = `{"at":${10 + i},"drawn":${random.below(1000)},"id":"${ids[0]}"}`;
    const intent = {
      name: 'do',
      kind: 'idempotent',
      payload: { key },
      fence: 1,
      attempt: 1,
      deadline: null,
      room: 'counter',
      key,
    };
    const said = {
      id: id(9),
      source: `host:r/${HOST}/counter`,
      time: 10 + i,
      audience: 'other',
      subject: key,
    };
    const envelope = makeEnvelope(Counted, { key }, said);
    // To an actor of this host, and to another host; the last one had been sent before, by hand.
    const outbox =
      i === 0 ? envelope : { room: 'counter', order: null, gated: false, history: [], envelope };
    const again = { room: 'counter', order: null, gated: false, history: [{}], envelope };
    return {
      sequence: i + 1,
      inputs: [
        {
          room: 'counter',
          input: { kind: 'timer' as const, key },
          at: 10 + i,
          causation: null,
          ids,
        },
      ],
      writes: [
        { actor: 'counter', table: 'count', key, version: 1, value },
        {
          actor: 'host',
          table: 'activity',
          key: `counter/${key}`,
          version: 1,
          value: JSON.stringify(intent),
        },
        {
          actor: 'host',
          table: i === 0 ? 'outbox' : 'peer-outbox',
          key,
          version: 1,
          value: JSON.stringify(outbox),
        },
        {
          actor: 'host',
          table: 'peer-outbox',
          key: 'again',
          version: 1,
          value: JSON.stringify(again),
        },
      ],
    };
  });
  const entries = commits.map(({ inputs, sequence }, index) => {
    const { ids, at, input } = inputs[0]!;
    return entry(index, sequence, ids[1]!, at, { key: input.key });
  });
  return { life: { incarnation: 1, records: [], commits, gaps: [] }, entries };
}

function entry(index: number, commit: number, of: Id, time: number, body: Json): LedgerEntry {
  const bytes = utf8(JSON.stringify(body));
  const header = encodeLedgerHeader({
    kind: 'decision',
    bodyLength: bytes.length,
    index,
    time,
    commit,
    incarnation: 1,
    id: of,
    causation: null,
    host: HOST,
    realmHash: sha256(utf8('r')),
  });
  return {
    index,
    header,
    body: bytes,
    bodyHash: sha256(bytes),
    leaf: sha256(header),
    nodes: new Uint8Array(0),
  };
}

const replayed = (does?: InputHandler, over: Partial<JournaledIncarnation> = {}) => {
  const { life, entries } = written();
  return replay({
    actors: [actor(does)],
    seed: 'seed',
    host: HOST,
    life: { ...life, ...over },
    entries,
  });
};

describe('replaying the journal of one host lifetime', () => {
  it('reproduces the recorded commits when given the recorded times, ids and random numbers', () => {
    expect(replayed()).toEqual({ kind: 'same', commits: 2, inputs: 2, entries: 2 });
  });

  it('reproduces the recorded commits when a message was revoked before its commit', () => {
    const hesitates: InputHandler = (input, context, out) => {
      const send: Effects['send'] = (draft) => {
        out.send({ ...draft, subject: 'unsure', idempotencyKey: 'unsure' });
        out.send({ ...draft, revokes: 'unsure' });
      };
      counts(input, context, { ...out, send });
    };
    expect(replayed(hesitates)).toMatchObject({ kind: 'same' });
  });

  it.each<[string, InputHandler, string, string]>([
    [
      'a record',
      (input, context, out) => counts(input, { ...context, now: context.now + 1 }, out),
      'record counter/count/a',
      '"at":11',
    ],
    [
      'a random number',
      (input, context, out) => {
        context.random.below(1000);
        counts(input, context, out);
      },
      'record counter/count/a',
      '"drawn"',
    ],
    [
      'an extra id',
      (input, context, out) => {
        context.nextId();
        counts(input, context, out);
      },
      'record counter/count/a',
      '000000000002',
    ],
    [
      'an activity',
      (input, context, out) => counts(input, context, { ...out, perform: () => {} }),
      'activity counter/a',
      'not intended',
    ],
    [
      'a message that is not sent',
      (input, context, out) => counts(input, context, { ...out, send: () => {} }),
      'message test.event.counted.v1 of counter',
      'not sent',
    ],
    [
      'an extra message',
      (input, context, out) => {
        counts(input, context, out);
        counts(input, context, { ...out, put: () => {}, audit: () => {}, perform: () => {} });
      },
      'message test.event.counted.v1 of counter',
      '"key":"a"',
    ],
    [
      'a message to another recipient',
      (input, context, out) =>
        counts(input, context, {
          ...out,
          send: (draft) => out.send({ ...draft, audience: 'third' }),
        }),
      'message test.event.counted.v1 of counter',
      'to third with subject a',
    ],
    [
      'a ledger entry',
      (input, context, out) => counts(input, context, { ...out, audit: () => {} }),
      'ledger entry 0',
      'no entry',
    ],
    [
      'an extra ledger entry',
      (input, context, out) => {
        counts(input, context, out);
        out.audit({ kind: 'cost', body: {} });
      },
      'ledger entry 0',
      'cost',
    ],
    [
      'an actor that throws',
      () => {
        throw new Error('not today');
      },
      'input timer a of counter',
      'not today',
    ],
  ])(
    'reports a divergence in %s at the ledger entry of its commit',
    (_what, does, what, actual) => {
      const first = replayed(does);
      expect(first).toMatchObject({ kind: 'diverged', divergence: { entry: 0, commit: 1, what } });
      expect(first.kind === 'diverged' && first.divergence.actual).toContain(actual);
    },
  );

  it('names the commit that differs, not the one before it', () => {
    const second = replayed((input, context, out) => {
      counts(
        input,
        input.kind === 'timer' && input.key === 'b' ? { ...context, now: 0 } : context,
        out,
      );
    });
    expect(second).toMatchObject({
      kind: 'diverged',
      divergence: { entry: 1, commit: 2, what: 'record counter/count/b' },
    });
  });

  it.each([
    ['{"name', 'JSON'],
    ['{"fence":1e999}', 'Infinity'],
    ['null', 'null'],
  ])('names a commit that is missing from the journal: %s', (value, why) => {
    const { commits } = written().life;
    const changed = commits.map((commit) => ({
      ...commit,
      writes: commit.writes.map((write) =>
        commit.sequence === 2 && write.table === 'activity' ? { ...write, value } : write,
      ),
    }));
    const found = replayed(counts, { commits: changed });
    expect(found).toMatchObject({
      kind: 'diverged',
      divergence: { entry: 1, commit: 2, what: 'the records of commit 2' },
    });
    expect(found.kind === 'diverged' && found.divergence.actual).toContain(why);
  });

  it('refuses to replay with missing inputs, and names them', () => {
    expect(replayed(counts, { gaps: ['commits 3 to 4 are missing'] })).toEqual({
      kind: 'refused',
      gaps: ['commits 3 to 4 are missing'],
    });
  });

  it('reports a recorded actor that this build does not know', () => {
    const { life, entries } = written();
    expect(replay({ actors: [], seed: 'seed', host: HOST, life, entries })).toMatchObject({
      divergence: { expected: 'an actor named counter', actual: 'no such actor in this build' },
    });
  });
});
