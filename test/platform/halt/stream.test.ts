/**
 * Leases on their way from the machine that holds the halt record to one that follows it. The whole
 * way is in test/chaos/machines.test.ts.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { duplexPair, Transform } from 'node:stream';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Halts } from '../../../src/platform/halt/halts.ts';
import {
  followLeases,
  HaltRegister,
  holdLeases,
  openOperator,
  type Operator,
  repositoryPlaces,
} from '../../../src/runtime/embedded/index.ts';
import { machineNow } from '../../../src/runtime/embedded/halt/register.ts';
import { LEASE_LIFE } from '../../../src/core/protocol/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

interface Place {
  readonly register: HaltRegister;
  readonly operator: Operator;
}

let top = '';
let [holder, follower]: Place[] = [];

const place = (name: string): Place => {
  const operator = openOperator(join(top, name, 'operator.seed'));
  return {
    operator,
    register: new HaltRegister({ path: join(top, name, 'halt.db'), authority: operator.alone }),
  };
};
beforeEach(() => {
  top = temporaryDirectory('leases');
  [holder, follower] = [place('holder'), place('follower')];
});
afterEach(() => {
  for (const each of [holder!, follower!]) each.register.close();
});

function halt({ register, operator }: Place): void {
  const what = {
    scope: 'global',
    kind: 'halt',
    level: 'HALTED',
    names: null,
    share: 0,
    reason: 'test',
  } as const;
  register.append({ ...what, by: operator.name, at: Date.now() }, operator.sign);
}

/**
 * Everything that the holder says goes through `changed`, everything that it is asked through
 * `asked`.
 */
async function connected(
  clockBound: number,
  {
    asked = (line) => line,
    changed = (line) => line,
  }: Partial<Record<'asked' | 'changed', (line: string) => string>>,
  act: (gaveUp: Promise<string>) => Promise<unknown>,
): Promise<{ readonly leases: number; readonly why: string }> {
  const [near, far] = duplexPair();
  const through = (change: (line: string) => string): Transform =>
    new Transform({ transform: (chunk: Buffer, _, done) => done(null, change(chunk.toString())) });
  const [out, back] = [through(asked), through(changed)];
  out.pipe(near).pipe(back);
  let leases = 0;
  const holding = holdLeases({ readable: far, writable: far }, holder!.register, holder!.operator);
  const halted = () => ({ stopped: ['agent a'], left: [] });
  const options = {
    ...follower!,
    clockBound,
    who: 'machine b',
    halted,
    onLease: () => void (leases += 1),
  };
  const following = followLeases({ readable: back, writable: out }, options).then(
    () => '',
    (error: Error) => error.message,
  );
  await act(following);
  for (const stream of [far, back]) stream.destroy();
  await holding;
  return { leases, why: await following };
}

const isHalted = async (): Promise<void> => {
  halt(holder!);
  await until(() => follower!.register.read().inForce(null).length === 1, {
    what: 'the halt is there',
  });
  await until(() => holder!.register.acknowledged(1).length === 1, {
    what: 'who halts hears what stopped',
  });
  expect(holder!.register.acknowledged(1)).toMatchObject([
    { who: 'machine b', stopped: ['agent a'], left: [] },
  ]);
};
const isLeased = async (): Promise<void> => {
  const { register } = follower!;
  await until(() => register.read().followed !== null && register.heardAgo < 1000, {
    what: 'a lease is there',
  });
};
const dropLeaseRequests = (line: string): string => (line.includes('"question"') ? '' : line);

it('a machine that follows remote halts accepts pushed leases only with a clock within 250 ms, but always accepts halts', async () => {
  expect(await connected(251, { asked: dropLeaseRequests }, isHalted)).toEqual({
    leases: 0,
    why: '',
  });
  expect(follower!.register.heardAgo).toBe(LEASE_LIFE);
  const home = join(top, 'follower');
  const halts = new Halts({
    ...repositoryPlaces(top),
    home,
    haltRecord: join(home, 'halt.db'),
    operatorSeed: join(home, 'operator.seed'),
  });
  expect(await halts.list()).toMatchObject({
    value: [
      { id: 'halt/2', there: 'halt/1' },
      { id: 'no-lease', level: 'HALTED' },
    ],
  });
  expect(await connected(250, { asked: dropLeaseRequests }, isLeased)).toMatchObject({ why: '' });
});

it('a machine that follows remote halts with an inaccurate clock obtains leases by requesting them', async () => {
  const { leases } = await connected(Infinity, {}, isLeased);
  expect(leases).toBeGreaterThan(0);
});

it('a lease is valid only if it was signed for this connection', async () => {
  halt(holder!);
  const changed = (line: string): string => line.replace(/"readAt":\d/, '"readAt":9');
  const isHeard = async (): Promise<void> =>
    void (await until(() => follower!.register.read().inForce(null).length === 1, {
      what: 'the halt is there',
    }));
  const why = 'a lease is not signed for this connection by an operator of the followed machine';
  expect(await connected(0, { changed }, isHeard)).toEqual({ leases: 0, why });
});

it('no lease is accepted from an outdated copy of the halt record', async () => {
  expect((await connected(0, {}, isHalted)).leases).toBeGreaterThan(0);
  holder!.register.close();
  for (const end of ['', '-wal', '-shm']) {
    rmSync(join(top, 'holder', `halt.db${end}`), { force: true });
  }
  holder = place('holder');
  expect(await connected(0, {}, (gaveUp) => gaveUp)).toEqual({
    leases: 0,
    why: 'the followed halt record was replaced: it ends at epoch 0, but epoch 1 was already received',
  });
});

it('a lease does not survive a reboot, however quick', async () => {
  await connected(0, {}, isLeased);
  follower!.register.permit(machineNow() + 3_600_000); // by a clock that had run for an hour longer
  expect(follower!.register.heardAgo).toBe(LEASE_LIFE);
});

it('a reconnected machine stays a halt participant when its old connection closes', async () => {
  const next = { who: 'machine b', process: { pid: process.pid + 1, started: 'later' } };
  await connected(0, {}, isLeased);
  expect(holder!.register.present()).toEqual([]);
  await connected(0, {}, async () => {
    await until(() => holder!.register.present().length === 1, { what: 'it is there' });
    holder!.register.enter(next);
  });
  expect(holder!.register.present()).toMatchObject([next]);
});
