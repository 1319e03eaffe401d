import { describe, expect, it } from 'vitest';
import type { Activities, ActivityRequest, ActivityOutcome } from '../../core/ports/index.ts';
import { type ActivitiesOptions, type ActivityTable, embeddedActivities } from './activities.ts';
import { fileBlobs } from './blobs.ts';
import { direct, type Exec } from './exec.ts';
import type { ActivityFunction } from './activity.ts';

const make = (table: ActivityTable, more: Partial<ActivitiesOptions> = {}): Activities =>
  embeddedActivities({ table, exec: direct, blobs: fileBlobs('/nonexistent'), ...more });

function request(name: string, key = 'key', more: Partial<ActivityRequest> = {}): ActivityRequest {
  return {
    name,
    kind: 'idempotent',
    payload: null,
    fence: 1,
    attempt: 1,
    deadline: null,
    actor: 'work',
    key,
    idempotencyKey: `k/${key}`,
    causation: null,
    ...more,
  };
}

const run = (activities: Activities, one: ActivityRequest): Promise<ActivityOutcome> =>
  new Promise((resolve) => activities.start(one, resolve));

it('starts an urgent activity before those that wait for a slot', async () => {
  const started = [];
  const table = { check: async (name) => started.push(name) };
  const activities = make(table, { atOnce: { check: 1 }, isUrgent: ({ key }) => key === 'urgent' });
  await Promise.all(
    ['first', 'second', 'urgent'].map((key) =>
      run(activities, request('check', key, { payload: key })),
    ),
  );
  expect(started).toEqual(['first', 'urgent', 'second']);
});

describe('an activity that is started again after it was cancelled', () => {
  it('waits until the first attempt has stopped, and can be cancelled meanwhile', async () => {
    const first = Promise.withResolvers<string>();
    let calls = 0;
    const activities = make({ deaf: async () => ((calls += 1) === 1 ? first.promise : 'again') });
    const outcomes = [run(activities, request('deaf'))];
    await turns(3);
    for (let n = 0; n < 2; n++) {
      activities.cancel('work', 'key', 1);
      outcomes.push(run(activities, request('deaf')));
    }
    await turns(3);
    expect(calls).toBe(1);
    first.resolve('late');
    expect(await Promise.all(outcomes)).toMatchObject([
      { status: 'cancelled' },
      { status: 'cancelled' },
      { value: 'again' },
    ]);
    expect(calls).toBe(2);
  });
});

describe("an activity's outcome", () => {
  it('is a failure whatever is thrown', async () => {
    const { proxy, revoke } = Proxy.revocable({}, {});
    revoke();
    for (const thrown of [proxy, Object.create(null), Symbol('s'), undefined, { message: 7n }]) {
      const outcome = await run(
        make({ odd: () => Promise.reject(thrown as Error) }),
        request('odd'),
      );
      expect(outcome).toMatchObject({ status: 'failed', retryable: false });
    }
  });

  it('is a failure with a clear message if it exceeds 1 MiB of JSON', async () => {
    const activities = make({
      much: async () => 'x'.repeat(1024 * 1024),
      enough: async () => 'x'.repeat(1024 * 1024 - 2),
    });
    expect(await run(activities, request('enough'))).toMatchObject({ status: 'done' });
    expect(await run(activities, request('much'))).toEqual({
      status: 'failed',
      retryable: false,
      detail:
        'much returned 1048578 bytes of JSON, the limit is 1048576: store large data in a blob',
    });
  });

  it('is a failure with a clear message if it cannot be stored', async () => {
    const activities = make({ nan: async () => ({ ms: NaN }), map: async () => () => 1 });
    expect(await run(activities, request('nan'))).toMatchObject({
      status: 'failed',
      detail: expect.stringContaining('/ms is NaN') as unknown,
    });
    expect(await run(activities, request('map'))).toMatchObject({
      status: 'failed',
      detail: expect.stringContaining('function') as unknown,
    });
  });

  it('is cancelled if the supervisor died under its program, and a retryable failure if the program never started', async () => {
    const ended = (how: 'cancelled' | 'not-started'): Exec => {
      const none = {
        exitCode: null,
        signalName: null,
        stdout: Buffer.alloc(0),
        stderr: Buffer.alloc(0),
        truncated: false,
      };
      return async () => ({
        ...none,
        ended: how,
        durationMs: 1,
        error: 'the warden was killed',
        retryable: true,
      });
    };
    const check: ActivityFunction<null, string> = async (_, io) =>
      (
        await io.exec(['npm', 'test'], {
          cwd: '/',
          env: {},
          timeoutMs: 1,
          keepBytes: 1,
          outputBytesMax: 1,
        })
      ).ended;
    const after = (how: 'cancelled' | 'not-started'): Promise<ActivityOutcome> =>
      run(make({ check }, { exec: ended(how) }), request('check'));
    expect(await after('cancelled')).toEqual({
      status: 'cancelled',
      detail: 'npm: the warden was killed',
    });
    expect(await after('not-started')).toEqual({
      status: 'failed',
      retryable: true,
      detail: 'npm: the warden was killed',
    });
  });

  it('is null for a function that returns nothing, and failed for one that throws before its first await', async () => {
    const activities = make({
      nothing: async () => {},
      early: () => {
        throw new TypeError('wrong payload');
      },
    });
    expect(await run(activities, request('nothing'))).toEqual({ status: 'done', value: null });
    expect(await run(activities, request('early'))).toEqual({
      status: 'failed',
      retryable: false,
      detail: 'wrong payload',
    });
  });
});

describe('an aborted activity', () => {
  it('reports its outcome only after it has stopped', async () => {
    const order: string[] = [];
    let stopped: (() => void) | undefined;
    const activities = make({
      tidy: (_payload, { signal }) =>
        new Promise((resolve) => {
          signal.addEventListener('abort', () => order.push('aborted'));
          stopped = () => {
            order.push('stopped');
            resolve('too late');
          };
        }),
    });
    const outcome = run(activities, request('tidy')).then((one) => order.push(one.status));
    await turns(3);
    activities.cancel('work', 'key', 1);
    await turns(3);
    stopped!();
    await outcome;
    expect(order).toEqual(['aborted', 'stopped', 'cancelled']);
  });

  it('ignores a cancellation after its deadline', async () => {
    const activities: Activities = make({
      tidy: (_payload, { signal }) =>
        new Promise((resolve) => {
          signal.addEventListener('abort', () => {
            activities.cancel('work', 'key', 1);
            setImmediate(resolve);
          });
        }),
    });
    expect(
      await run(activities, request('tidy', 'key', { deadline: Date.now() + 5 })),
    ).toMatchObject({ status: 'timed-out' });
  });

  it('is abandoned after the grace period, which frees its slot', async () => {
    const activities = make(
      { deaf: () => new Promise(() => {}), quick: async () => 1 },
      { atOnce: { deaf: 1 }, graceMs: 5 },
    );
    const first = run(activities, request('deaf', 'one'));
    const second = run(activities, request('deaf', 'two'));
    await turns(3);
    activities.cancel('work', 'one', 1);
    expect(await first).toMatchObject({ status: 'cancelled' });
    activities.cancel('work', 'two', 1);
    expect(await second).toMatchObject({ status: 'cancelled' });
  });
});

describe('activities with the same name', () => {
  it('run in start order, up to their concurrency limit', async () => {
    let running = 0;
    let most = 0;
    const started: unknown[] = [];
    const activities = make(
      {
        slow: async (payload) => {
          started.push(payload);
          running += 1;
          most = Math.max(most, running);
          await turns(2);
          running -= 1;
        },
      },
      { atOnce: { slow: 3 } },
    );
    const keys = Array.from({ length: 20 }, (_, i) => i);
    const outcomes = await Promise.all(
      keys.map((n) => run(activities, request('slow', `key${n}`, { payload: n }))),
    );
    expect(outcomes.every(({ status }) => status === 'done')).toBe(true);
    expect(most).toBe(3);
    expect(started).toEqual(keys);
  });

  it('never start when they are cancelled or time out while they wait', async () => {
    let started = 0;
    let release: (() => void) | undefined;
    const activities = make(
      {
        slow: () => {
          started += 1;
          return new Promise<void>((resolve) => (release = resolve));
        },
      },
      { atOnce: { slow: 1 } },
    );
    const first = run(activities, request('slow', 'one'));
    const second = run(activities, request('slow', 'two'));
    const third = run(activities, request('slow', 'three', { deadline: 1 }));
    activities.cancel('work', 'two', 1);
    expect(await second).toMatchObject({ status: 'cancelled' });
    expect(await third).toMatchObject({ status: 'timed-out' });
    release!();
    expect(await first).toMatchObject({ status: 'done' });
    expect(started).toBe(1);
  });

  it('are refused as overloaded when 4,096 wait already', async () => {
    const activities = make({ slow: () => new Promise(() => {}) }, { atOnce: { slow: 1 } });
    for (let n = 0; n <= 4096; n++) activities.start(request('slow', `key${n}`), () => {});
    expect(await run(activities, request('slow', 'one more'))).toMatchObject({
      status: 'refused',
      refusal: { reason: 'overloaded' },
    });
  });
});

async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve));
}
