import { Type } from 'typebox';
import { beforeEach, describe, expect, it } from 'vitest';
import { host as own } from '../contracts/index.ts';
import type { Id, Json } from '../kernel/index.ts';
import { defineContract, type Envelope, makeEnvelope, type Refusal } from '../protocol/index.ts';
import {
  type ActivityRequest,
  type Commit,
  type Context,
  type Effects,
  type ActivityOutcome,
  type RecordWrite,
  type Actor,
  type ActorInput,
  type StoredRecord,
  StoreError,
  type StoredWrite,
} from '../ports/index.ts';
import { ACTIVITIES_MAX } from './effects.ts';
import { Host } from './host.ts';

const Order = defineContract('test.intent.order.v1', Type.Object({ what: Type.String() }));

type InputHandler = (input: ActorInput, out: Effects, count: number, context: Context) => unknown;

/** An actor that writes down what it hears, in a record and in a list that survives reloads. */
class Diary implements Actor {
  readonly name = 'diary';
  readonly recordVersion = 1;
  readonly contracts = [Order];
  count = 0;
  readonly #heard: string[];
  readonly #react: InputHandler;

  constructor(heard: string[], react: InputHandler) {
    this.#heard = heard;
    this.#react = react;
  }

  load(records: Iterable<StoredRecord>): void {
    for (const record of records) if (record.table === 'count') this.count = record.value as number;
  }

  handle(input: ActorInput, context: Context, out: Effects): void {
    this.#heard.push(
      input.kind === 'activity'
        ? `${input.key} ${input.outcome.status}`
        : input.kind === 'timer'
          ? input.key
          : (input.envelope.data as { what: string }).what,
    );
    this.count += 1;
    out.put('count', 'all', this.count);
    this.#react(input, out, this.count, context);
  }

  query(): number {
    return this.count;
  }
}

/** The world of one host, every step of it moved by hand. */
class HostFixture {
  readonly heard: string[] = [];
  readonly left: string[] = [];
  readonly started: { request: ActivityRequest; done: (outcome: ActivityOutcome) => void }[] = [];
  readonly cancelled: string[] = [];
  readonly failed: Error[] = [];
  readonly entries: string[] = [];
  records = new Map<string, StoredWrite>();
  pending: { commit: Commit; done: (error: StoreError | null, sequence: number) => void }[] = [];
  turns: (() => void)[] = [];
  now = 1_000_000;
  wakeAt: number | null = null;
  incarnation = 0;
  /** Where it is a list, the store opens when the test says so. */
  opening: ((error: StoreError | null) => void)[] | null = null;
  wake: () => void = () => {};
  react: InputHandler = () => {};
  permit: (request: ActivityRequest) => Refusal | null = () => null;
  host = this.makeHost();
  #serial = 0;

  makeHost(): Host {
    return new Host({
      realm: 'test',
      host: '0000000000aa',
      actors: [() => new Diary(this.heard, (...given) => this.react(...given))],
      seed: 'seed',
      store: {
        survives: 'process-kill',
        open: (done) => {
          this.pending = []; // a crash: what was not acknowledged may be gone, and here it is
          this.incarnation += 1;
          const key = (record: RecordWrite): string =>
            `${record.actor}/${record.table}/${record.key}`;
          const records = [...this.records.values()].toSorted((a, b) => (key(a) < key(b) ? -1 : 1));
          const opened = { incarnation: this.incarnation, records };
          if (this.opening === null) done(null, opened);
          else this.opening.push((error) => done(error, error === null ? opened : null));
        },
        readRecords: (queries, done) => {
          const found = queries.map((query) =>
            ('keys' in query ? query.keys : []).flatMap(
              (key) => this.records.get(`${query.actor}/${query.table}/${key}`) ?? [],
            ),
          );
          this.turns.push(() => done(null, found));
        },
        commit: (commit, done) => this.pending.push({ commit, done }),
        close: (done) => done(),
      },
      clock: {
        now: () => this.now,
        monotonic: () => this.now,
        wakeAt: (at) => (this.wakeAt = at),
        onWake: (wake) => (this.wake = wake),
      },
      bus: {
        send: (envelope) => this.left.push(`sent ${envelope.subject}`),
        pressured: () => false,
        attach: () => {},
        detach: () => {},
        resume: () => {},
      },
      activities: {
        start: (request, done) => this.started.push({ request, done }),
        cancel: (_actor, key) => this.cancelled.push(key),
      },
      telemetry: { measure: () => {} },
      permit: (request) => this.permit(request),
      schedule: (turn) => this.turns.push(turn),
      onCommitted: (writes, loaded) =>
        this.left.push(
          ...writes
            .filter((write) => write.actor === 'diary')
            .map((write) => `${loaded ? 'loaded' : 'committed'} ${write.value}`),
        ),
      onFailed: (error) => this.failed.push(error),
    });
  }

  turn(): void {
    for (const turn of this.turns.splice(0)) turn();
  }

  /** Makes everything issued so far durable. */
  flush(): void {
    for (const { commit, done } of this.pending.splice(0)) {
      for (const write of commit.writes) {
        const key = `${write.actor}/${write.table}/${write.key}`;
        if (write.value === null) this.records.delete(key);
        else this.records.set(key, write as StoredWrite);
      }
      for (const entry of commit.entries) this.entries.push(`${entry.kind} ${entry.body}`);
      done(null, commit.sequence);
    }
  }

  settle(): void {
    for (let step = 0; step < 20; step++) {
      this.turn();
      this.flush();
    }
  }

  pass(ms: number): void {
    this.now += ms;
    this.wake();
    this.settle();
  }

  /** The oldest commit that is not durable fails. */
  fail(): void {
    this.pending.splice(0)[0]!.done(new StoreError('failed', 'the disk is gone'), 0);
  }

  /** Gets what the actor has counted, or the error. */
  ask(): unknown[] {
    const told: unknown[] = [];
    const tell = (what: unknown): void => void told.push(what);
    this.host.query('diary', null, tell, tell);
    return told;
  }

  order(what: string, over: Record<string, unknown> = {}): Envelope {
    const id = (this.#serial += 1).toString(16).padStart(32, '0') as Id;
    const audience = 'host:test/0000000000aa';
    return makeEnvelope(
      Order,
      { what },
      { id, source: 'agent:test/a', time: this.now, subject: what, audience, ttl: 1000, ...over },
    );
  }
}

let bench: HostFixture;
beforeEach(() => {
  bench = new HostFixture();
  bench.host.open((error) => expect(error).toBe(null));
  bench.settle();
});

const start = (out: Effects, kind: 'once' | 'idempotent', fence = 1): void =>
  out.perform('job', { name: 'work', kind, payload: {}, fence, attempt: 1, deadline: null });

describe('a host', () => {
  it('acknowledges every message, also when they share one callback', () => {
    const told: (Refusal | null)[] = [];
    const listen = (refusal: Refusal | null): void => void told.push(refusal);
    for (const what of ['one', 'two', 'three']) bench.host.deliver(bench.order(what), listen);
    bench.settle();
    expect(told).toEqual([null, null, null]);
  });

  it('releases no output before the commit that it depends on is durable', () => {
    bench.react = (_input, out) => {
      out.send({
        contract: defineContract('test.event.done.v1', Type.Object({})),
        data: {},
        audience: 'other',
        subject: 'done',
      });
      start(out, 'once');
    };
    let acknowledged = false;
    bench.host.deliver(bench.order('one'), () => (acknowledged = true));
    bench.turn();
    const answer = bench.ask();
    expect(bench.heard).toEqual(['one']);
    expect(bench.left).toEqual([]);
    expect(bench.started.length).toBe(0);
    expect(acknowledged).toBe(false);
    expect(answer).toEqual([]);
    bench.flush();
    expect(bench.left).toEqual(['committed 1', 'sent done']);
    expect(bench.started.length).toBe(1);
    expect(acknowledged).toBe(true);
    expect(answer).toEqual([1]);
  });

  it("records a member's signing key in the ledger once, even if it learns the key again or restarts", () => {
    const fact = { record: '01ab' };
    const told = (): readonly string[] =>
      bench.entries.filter((entry) => entry.startsWith('membership'));
    for (let times = 0; times < 2; times++) bench.host.learnKey(fact);
    bench.settle();
    expect(told()).toEqual(['membership {"record":"01ab"}']);
    bench.host = bench.makeHost();
    bench.host.open(() => {});
    bench.settle();
    bench.host.learnKey(fact);
    bench.settle();
    expect(told()).toHaveLength(1);
  });

  it('does not fire a timer that an earlier input of the same turn has disarmed', () => {
    bench.react = (input, out) => {
      out.timer('late', input.kind === 'message' ? bench.now + 10 : null);
      if (input.kind === 'message') start(out, 'once');
    };
    bench.host.deliver(bench.order('one'));
    bench.settle();
    bench.now += 20;
    bench.started[0]!.done({ status: 'done', value: null });
    bench.settle();
    expect(bench.heard).toEqual(['one', 'job done']);
  });

  it('gives a reason for each message that it refuses', () => {
    const reason = (envelope: Envelope): string => {
      const delivered = bench.host.deliver(envelope);
      return delivered.ok ? 'taken' : delivered.refusal.reason;
    };
    expect(reason(bench.order('a', { type: 'test.intent.other.v1' }))).toBe('unknown-contract');
    expect(reason(bench.order('a', { data: { what: 1 } }))).toBe('invalid');
    expect(reason(bench.order('a', { dataschema: 'x' }))).toBe('invalid');
    expect(reason(bench.order('a', { time: bench.now - 3001 }))).toBe('expired');
    expect(reason(bench.order('a', { time: bench.now - 3000 }))).toBe('taken');
    expect(reason(bench.order('a', { time: bench.now + 2001 }))).toBe('invalid');
  });

  it('deduplicates by idempotency key, also after a restart', () => {
    bench.host.deliver(bench.order('pay', { idempotencyKey: 'invoice-7' }));
    bench.host.deliver(bench.order('pay', { idempotencyKey: 'invoice-7' }));
    bench.settle();
    bench.host = bench.makeHost();
    bench.host.open(() => {});
    bench.settle();
    const heard: (Refusal | null)[] = [];
    bench.host.deliver(bench.order('pay', { idempotencyKey: 'invoice-7' }), (refusal) =>
      heard.push(refusal),
    );
    bench.settle();
    expect(heard).toEqual([null]);
    expect(bench.heard).toEqual(['pay']);
  });

  it('reports a duplicate only once the original message is durable', () => {
    const heard: (Refusal | null)[] = [];
    const pay = bench.order('pay', { idempotencyKey: 'invoice-7' });
    bench.host.deliver(pay);
    bench.turn();
    expect(bench.host.deliver(pay, (refusal) => heard.push(refusal))).toEqual({ ok: true });
    bench.turn();
    expect(heard).toEqual([]);
    bench.flush();
    expect(heard).toEqual([null]);
    expect(bench.host.deliver(pay)).toMatchObject({ refusal: { reason: 'duplicate' } });
    expect(bench.heard).toEqual(['pay']);
  });

  it('does not rerun a cancelled activity after a crash', () => {
    bench.react = (input, out) => {
      if (input.kind !== 'message') return;
      if ((input.envelope.data as { what: string }).what === 'stop') {
        out.cancel('again');
      } else {
        out.perform('again', {
          name: 'work',
          kind: 'idempotent',
          payload: {},
          fence: 1,
          attempt: 1,
          deadline: null,
        });
      }
    };
    bench.host.deliver(bench.order('go'));
    bench.settle();
    bench.host.deliver(bench.order('stop'));
    bench.settle();
    bench.host = bench.makeHost();
    bench.host.open(() => {});
    bench.settle();
    expect(bench.started).toHaveLength(1);
    expect(bench.heard).toEqual(['go', 'stop', 'again cancelled']);
  });

  it('after a crash, reruns an idempotent activity and reports an at-most-once activity as unknown', () => {
    bench.react = (input, out) => {
      if (input.kind !== 'message' || (input.envelope.data as { what: string }).what !== 'go') {
        return;
      }
      start(out, 'once');
      out.perform('again', {
        name: 'work',
        kind: 'idempotent',
        payload: {},
        fence: 1,
        attempt: 1,
        deadline: null,
      });
    };
    bench.host.deliver(bench.order('go'));
    bench.settle();
    expect(bench.started.map(({ request }) => `${request.key} ${request.attempt}`)).toEqual([
      'job 1',
      'again 1',
    ]);
    const late = bench.started[0]!;
    bench.host.deliver(bench.order('lost'));
    bench.turn();
    bench.fail();
    bench.settle();
    expect(bench.cancelled).toEqual(expect.arrayContaining(['job', 'again']));
    expect(bench.started.length).toBe(2); // never twice at once
    bench.started[1]!.done({ status: 'cancelled', detail: '' });
    expect(
      bench.started.slice(2).map(({ request }) => `${request.key} ${request.attempt}`),
    ).toEqual(['again 2']);
    expect(bench.started[2]!.request.idempotencyKey).toBe(bench.started[1]!.request.idempotencyKey);
    late.done({ status: 'done', value: null });
    bench.settle();
    expect(bench.heard).toEqual(['go', 'lost', 'job unknown']);
  });

  it('drops the outcome of a replaced activity and keeps that of its successor', () => {
    bench.react = (input, out, count) => input.kind === 'message' && start(out, 'once', count);
    bench.host.deliver(bench.order('first'));
    bench.settle();
    bench.host.deliver(bench.order('second'));
    bench.settle();
    expect(bench.cancelled).toEqual(['job']);
    bench.started[1]!.done({ status: 'done', value: null });
    bench.started[0]!.done({ status: 'cancelled', detail: '' });
    bench.settle();
    expect(bench.heard).toEqual(['first', 'second', 'job done']);
  });

  it('checks the policy before an activity starts, and returns a denial as its outcome', () => {
    bench.permit = () => ({ reason: 'halted', detail: 'halt 3' });
    bench.react = (input, out) => input.kind === 'message' && start(out, 'once');
    bench.host.deliver(bench.order('go'));
    bench.settle();
    expect(bench.started).toEqual([]);
    expect(bench.heard).toEqual(['go', 'job refused']);
  });

  it('reloads its records when a commit fails, and notifies waiting callers', () => {
    let refusal: Refusal | null = null;
    bench.host.deliver(bench.order('lost'), (why) => (refusal = why));
    bench.turn();
    bench.fail();
    bench.settle();
    expect(refusal).toMatchObject({ reason: 'unavailable' });
    expect(bench.incarnation).toBe(2);
    expect(bench.ask()).toEqual([0]);
  });

  it('dead-letters an input that makes its actor fail twice, and continues', () => {
    bench.react = (input) => {
      if (input.kind === 'message' && (input.envelope.data as { what: string }).what === 'poison') {
        throw new Error('cannot');
      }
    };
    const poison = bench.order('poison');
    for (const expected of ['unavailable', 'unavailable', 'corrupt']) {
      let refusal: Refusal | null = null;
      const delivered = bench.host.deliver(poison, (why) => (refusal = why));
      bench.settle();
      expect(delivered.ok ? refusal : delivered.refusal).toMatchObject({ reason: expected });
    }
    bench.host.deliver(bench.order('good'));
    bench.settle();
    expect(bench.heard.at(-1)).toBe('good');
    expect([...bench.records.keys()].some((key) => key.startsWith('host/dead/in/'))).toBe(true);
    expect(bench.failed).toEqual([]);
  });

  it('gives up on an input whose effects can never be committed, and continues', () => {
    bench.react = (input, out) => {
      if (input.kind !== 'message' || (input.envelope.data as { what: string }).what !== 'poison') {
        return;
      }
      out.perform('job', {
        name: 'work',
        kind: 'once',
        payload: { share: Number.NaN },
        fence: 1,
        attempt: 1,
        deadline: null,
      });
    };
    const poison = bench.order('poison');
    for (const expected of ['unavailable', 'unavailable', 'corrupt']) {
      let refusal: Refusal | null = null;
      const delivered = bench.host.deliver(poison, (why) => (refusal = why));
      bench.settle();
      expect(delivered.ok ? refusal : delivered.refusal).toMatchObject({ reason: expected });
    }
    bench.host.deliver(bench.order('good'));
    bench.settle();
    expect(bench.heard.at(-1)).toBe('good');
    expect(bench.started).toEqual([]);
  });

  it.each(['in the discarded turn', 'later'])(
    'keeps an unrelated activity, which ends %s, when a message makes its actor fail',
    (when) => {
      bench.react = (input, out) => {
        if (input.kind !== 'message') return;
        if ((input.envelope.data as { what: string }).what === 'poison') throw new Error('cannot');
        start(out, 'once');
      };
      bench.host.deliver(bench.order('go'));
      bench.settle();
      const end = (): void => bench.started[0]!.done({ status: 'done', value: null });
      if (when !== 'later') end();
      bench.host.deliver(bench.order('poison'));
      bench.settle();
      if (when === 'later') end();
      bench.settle();
      expect(bench.heard.at(-1)).toBe('job done');
      expect(bench.cancelled).toEqual([]);
      expect(bench.started.length).toBe(1);
    },
  );

  it('finds the input whose effects fail only at the commit, among others of the same turn', () => {
    bench.react = (input, out) => {
      if (input.kind !== 'message' || (input.envelope.data as { what: string }).what !== 'poison') {
        return;
      }
      out.perform('job', {
        name: 'work',
        kind: 'once',
        payload: {},
        fence: 1,
        attempt: 1,
        deadline: Number.NaN,
      });
    };
    const open = new Set(['before', 'poison', 'after'].map((what) => bench.order(what)));
    const refusals: Refusal[] = [];
    for (let round = 0; round < 6; round++) {
      for (const envelope of open) {
        const delivered = bench.host.deliver(
          envelope,
          (refusal) => refusal === null && open.delete(envelope),
        );
        if (!delivered.ok && open.delete(envelope) && delivered.refusal.reason !== 'duplicate') {
          refusals.push(delivered.refusal);
        }
      }
      bench.settle();
    }
    expect(refusals).toEqual([{ reason: 'corrupt', detail: expect.stringContaining('NaN') }]);
    expect(open.size).toBe(0);
    expect(bench.failed).toEqual([]);
    expect(bench.started).toEqual([]);
  });

  it('reports an activity as refused, without rerunning it, if its actor throws twice on the real outcome', () => {
    bench.react = (input, out) => {
      if (input.kind === 'message') start(out, 'idempotent');
      if (input.kind === 'activity' && input.outcome.status === 'done') throw new Error('cannot');
    };
    bench.host.deliver(bench.order('go'));
    bench.settle();
    bench.started[0]!.done({ status: 'done', value: null });
    bench.settle();
    expect(bench.heard.at(-1)).toBe('job refused');
    expect(bench.started.length).toBe(1);
    expect(bench.failed).toEqual([]);
  });

  it("delivers an actor's message to itself exactly once if a crash falls between sending and handling", () => {
    bench.react = (input, out, count) => {
      if (count === 1) {
        out.send({ contract: Order, data: { what: 'inner' }, audience: 'self', subject: 'inner' });
      }
    };
    bench.host.deliver(bench.order('outer'));
    bench.turn();
    bench.flush(); // the send is durable, its handling is not
    bench.host = bench.makeHost();
    bench.turns = [];
    bench.host.open(() => {});
    bench.settle();
    expect(bench.heard.filter((what) => what === 'inner')).toEqual(['inner']);
    expect([...bench.records.keys()].filter((key) => key.startsWith('host/outbox'))).toEqual([]);
  });

  it('records each activity with side effects in the ledger: its intent before it starts, its outcome afterwards', () => {
    bench.react = (input, out) => input.kind === 'message' && start(out, 'once');
    bench.host.deliver(bench.order('go'));
    bench.settle();
    bench.started[0]!.done({ status: 'done', value: null } satisfies {
      status: 'done';
      value: Json;
    });
    bench.settle();
    expect(bench.entries.map((entry) => entry.split(' ')[0])).toEqual([
      'host.started',
      'activity.intent',
      'activity.outcome',
    ]);
  });
});

describe('a reloading host', () => {
  beforeEach(() => {
    bench.opening = [];
    bench.host.deliver(bench.order('lost'));
  });

  it('answers pending and new queries from durable state', () => {
    bench.turn();
    const before = bench.ask();
    bench.fail();
    const meanwhile = bench.ask();
    bench.opening![0]!(null);
    bench.settle();
    expect(before).toEqual([0]);
    expect(meanwhile).toEqual([0]);
  });

  it.each([
    ['failed', () => bench.opening![0]!(new StoreError('failed', 'the disk is gone'))],
    ['closed', () => bench.host.close(() => {})],
  ])('leaves no query pending once it is %s', (phase, end) => {
    bench.turn();
    const before = bench.ask();
    bench.fail();
    end();
    const error = { message: expect.stringContaining(`is ${phase}`) as string };
    expect(bench.ask()).toMatchObject([error]);
    expect(before).toMatchObject([error]);
  });

  it("records in its ledger the members' signing keys that it learned before and during the reload", () => {
    bench.host.learnKey({ record: '01' });
    bench.turn();
    bench.fail();
    bench.host.learnKey({ record: '02' });
    bench.opening![0]!(null);
    bench.settle();
    const told = bench.entries.filter((entry) => entry.startsWith('membership'));
    expect(told).toEqual(['membership {"record":"01"}', 'membership {"record":"02"}']);
  });
});

describe('an activity whose intent is not durable yet', () => {
  it('does not start on a host that was closed meanwhile', () => {
    bench.react = (_input, out) => start(out, 'once');
    bench.host.deliver(bench.order('go'));
    bench.turn();
    bench.host.close(() => {});
    bench.settle();
    expect(bench.started).toEqual([]);
  });

  it('does not start once cancelled, and its actor is notified', () => {
    bench.react = (_input, out, count) => (count === 1 ? start(out, 'once') : out.cancel('job'));
    for (const what of ['go', 'stop']) {
      bench.host.deliver(bench.order(what));
      bench.turn();
    }
    bench.settle();
    expect(bench.started).toEqual([]);
    expect(bench.heard).toEqual(['go', 'stop', 'job cancelled']);
  });

  it.each([0, 1])(
    'is refused only if it exceeds the activity limit: %i over the limit',
    (beyond) => {
      bench.react = (input, out) => {
        for (let n = 0; input.kind === 'message' && n < ACTIVITIES_MAX + beyond; n++) {
          out.perform(`${n}`, {
            name: 'work',
            kind: 'pure',
            payload: {},
            fence: 1,
            attempt: 1,
            deadline: null,
          });
        }
      };
      bench.host.deliver(bench.order('go'));
      bench.settle();
      expect(bench.started.length).toEqual(ACTIVITIES_MAX);
      expect(bench.heard.length).toEqual(1 + beyond);
    },
  );
});

describe('a timer', () => {
  const letters = (): string[] =>
    [...bench.records.keys()].filter((key) => key.startsWith('host/dead/'));
  /** Arms it, and lets it fire so much later. */
  const fire = (afterMs: number, how: 'well' | 'throws', key = 'tick'): void => {
    bench.react = (input, out) => {
      if (input.kind === 'message') out.timer(key, bench.now + afterMs);
      else if (how === 'throws') throw new Error('cannot');
    };
    bench.host.deliver(bench.order('arm'));
    bench.settle();
    bench.pass(afterMs);
  };

  it('fires with its key intact, even if the key contains a NUL character', () => {
    fire(1, 'well', 'a\u0000b');
    expect(bench.heard).toEqual(['arm', 'a\u0000b']);
  });

  it('is not dead-lettered for two failures that are far apart', () => {
    for (const how of ['throws', 'well', 'throws', 'well'] as const) fire(3_600_000, how);
    expect(letters()).toEqual([]);
    expect(bench.heard.at(-1)).toBe('tick');
  });

  it('is dead-lettered for two failures close together, despite a success between them', () => {
    for (const how of ['throws', 'well', 'throws'] as const) fire(1, how);
    expect(letters()).toEqual(['host/dead/timer/diary/tick']);
  });

  it('can be armed again once its dead letter is dropped', () => {
    for (let times = 0; times < 2; times++) fire(1, 'throws');
    const drop = {
      type: own.DropDead.type,
      dataschema: own.DropDead.hash,
      data: { key: 'timer/diary/tick' },
    };
    bench.host.deliver({ ...bench.order('drop'), ...drop });
    fire(1, 'well');
    expect(letters()).toEqual([]);
    expect(bench.heard.at(-1)).toBe('tick');
  });

  it('does not starve control messages when it is always due', () => {
    bench.react = (_input, out) =>
      out.timer('again', bench.heard.includes('stop') ? null : bench.now);
    bench.host.deliver(bench.order('go'));
    bench.turn();
    bench.host.deliver(bench.order('stop', { priority: 0 }));
    bench.settle();
    expect(bench.heard.includes('stop')).toBe(true);
  });
});
