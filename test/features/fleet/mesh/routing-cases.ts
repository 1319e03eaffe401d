// How a mesh routes work. The same cases run on an embedded fleet, and on two nodes of a cluster.
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  agent,
  Ask,
  Broadcast,
  defineContract,
  Delegate,
  fleet,
  person,
  Type,
} from '../../../../src/entry/index.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { cli } from '../erasure.ts';
import { idle, joined, SAFE, Switch, Vote } from './meshes.ts';
import { questions, reply } from './people.ts';
import { LONG_LEASE, remote } from './remote-members.ts';

const HOUR_MS = 3_600_000;
const Report = defineContract('report', Type.Object({ race: Type.Optional(Type.Boolean()) }), {
  result: Type.Unknown(),
});

/** Hours that begin in about three hours. */
function laterShift() {
  const start = (Math.floor(Date.now() / HOUR_MS) + 3) * HOUR_MS;
  const hour = new Date(start).getUTCHours();
  return { start, onCall: { hours: `${hour}-${hour + 1}`, timeZone: 'UTC' } };
}

/** Returns a function that moves the wall clock ahead. */
function movableClock() {
  const now = Date.now.bind(Date);
  let aheadMs = 0;
  const spy = vi.spyOn(Date, 'now').mockImplementation(() => now() + aheadMs);
  onTestFinished(() => spy.mockRestore());
  return (minutes) => void (aheadMs += minutes * 60_000);
}

/**
 * `createSite` resolves with `place`, `api` (the options of `startApi`), `ledger`, and `open`,
 * which starts the fleet. Members join its `far` node, and requests go to its `near` one.
 */
export function routingCases(createSite) {
  async function start(agents = [idle]) {
    const site = await createSite();
    const definition = fleet({ name: 'shop', agents });
    const nodes = await site.open(definition);
    const restart = async () => {
      await Promise.all([nodes.near.close(), nodes.far.close()]);
      return Object.assign(nodes, await site.open(definition));
    };
    const serve = async (options = site.api) => {
      const api = await startApi(options);
      onTestFinished(() => api.close());
      return api;
    };
    return { ...site, ...nodes, restart, serve };
  }

  it('passes a task through its stages, and repeats none after a halt or a restart', async () => {
    const calls = [];
    const stage = (name) => (task) => (calls.push(name), { [name]: task.before ?? task.text });
    const { place, near, far, restart } = await start([
      agent('writer', { offers: [Delegate] }, stage('writer')),
    ]);
    await joined(far, {
      members: ['db'],
      labels: { capability: 'database' },
      offers: [Delegate],
      answer: stage('db'),
    });
    const options = { stages: ['database', 'writer'], idempotencyKey: 'k' };

    await cli(place, 'freeze', 'agent:shop/writer');
    const refusal = {
      code: 'denied',
      message: expect.stringMatching(/^stage 2 \(writer\).*FROZEN.*key k to continue/),
    };
    await expect(near.mesh.delegate('why?', options)).rejects.toMatchObject(refusal);
    await cli(place, 'thaw', 'agent:shop/writer', '--yes');
    await restart();

    expect(
      await cli(place, 'delegate', 'why?', '--stages', 'database, writer', '--key', 'k'),
    ).toMatchObject({
      code: 0,
      value: { writer: { db: 'why?' } },
      stages: [
        { capability: 'database', member: 'db' },
        { capability: 'writer', member: 'writer' },
      ],
    });
    expect(calls).toEqual(['db', 'writer']);
  });

  it("continues a handler's pipeline after a restart, and stops it at a failed stage", async () => {
    const calls = [];
    const stages = ['database', 'reviewer', 'broken', 'database'];
    const chief = agent('chief', { offers: [Report] }, ({ race }, ctx) =>
      race
        ? ctx.race({ done: ctx.delegate('x', { stages: ['broken'] }), late: ctx.sleep(1) })
        : ctx.delegate('why?', { stages }),
    );
    const broken = agent('broken', { offers: [Delegate], maxAttempts: 1 }, ({ before }) =>
      Promise.reject(new Error(`not ${String(before)}`)),
    );
    const { near, far, restart, serve } = await start([chief, broken, person('reviewer')]);
    await joined(far, {
      members: ['db'],
      labels: { capability: 'database' },
      offers: [Delegate],
      answer: () => calls.push('db'),
    });
    const { id } = await near.send(Report, {});
    expect(await questions(await serve())).toMatchObject([{ data: { text: 'why?', before: 1 } }]);

    const after = await restart();
    const api = await serve();
    await reply(api, (await questions(api))[0], { value: 'fine' });
    expect(await after.near.result(id)).toMatchObject({
      outcome: 'failed',
      error: expect.stringContaining('not fine'),
      stages: [{ outcome: 'done' }, { value: 'fine' }, { member: 'broken' }],
    });
    expect(calls).toEqual(['db']);
    await expect(after.near.call(Report, { race: true })).rejects.toThrow('no pipeline');
  });

  it('keeps an excluded class from a capability, also after a restart, until it is included', async () => {
    const { place, near, far, restart, ledger } = await start();
    const offers = [Ask, Broadcast, Delegate, Vote];
    const add = (node, name, kind) =>
      joined(node, {
        members: [name],
        labels: { class: kind, capability: 'inference' },
        offers,
        answer: () => name,
      });
    const members = [await add(far, 'pi', 'local'), await add(far, 'rig', 'gpu')];
    const asked = async ({ mesh }, capability) =>
      (await mesh.ask('?', { capability })).groups.map(({ value }) => value);

    expect((await cli(place, 'mesh', 'exclude', 'e', 'inference', '--dry-run')).plan).toContain(
      '1 member',
    );
    expect(await asked(near, 'inference')).toEqual(['pi', 'rig']);
    await cli(place, 'mesh', 'exclude class E from inference');
    await cli(place, 'mesh', 'do it');
    await near.mesh.exclude('local', 'vote');
    expect(await asked(near, 'inference')).toEqual(['rig']);
    expect(await asked(near, undefined)).toEqual(['pi', 'rig']);
    expect(await near.mesh.gather(Vote, {})).toMatchObject({
      invited: 1,
      answers: [{ member: 'rig' }],
      away: [],
    });
    expect(await near.mesh.broadcast('hi', { capability: 'inference' })).toMatchObject({
      received: 2,
    });
    await expect.poll(ledger).toMatch(/"event":"exclude"/);

    await Promise.all(members.map((member) => member.leave()));
    const after = await restart();
    await add(after.far, 'pi-2', 'local');
    await expect(after.near.mesh.delegate('x', { capability: 'inference' })).rejects.toThrow(
      'skein mesh include E inference',
    );
    expect(await cli(place, 'mesh', 'include', 'E', 'inference')).toMatchObject({
      exclusions: [{ class: 'local' }],
    });
    expect(await asked(after.near, 'inference')).toEqual(['pi-2']);
    await expect(after.near.mesh.include('E', 'inference')).rejects.toMatchObject({
      code: 'not-found',
    });
    await expect(after.near.mesh.exclude('G', 'inference')).rejects.toThrow('a letter from A to F');
  });

  it('waits longer for a slow member when the payload is heavy, and forgets its times when calibrated', async () => {
    const { place, near, far, ledger } = await start();
    const handlers = { actions: [Switch], commit() {} };
    await joined(far, { members: ['fast'], ...handlers });
    await joined(far, { members: ['slow'], ...handlers, prepare: ({ version }) => sleep(version) });
    const impedance = async () =>
      (await near.mesh.members()).find(({ name }) => name === 'slow').impedanceMs;

    await near.mesh.act(Switch, { version: 1000 }, SAFE);
    // Without the weight, the quorum would proceed 4 s after the usual time.
    const heavy = await near.mesh.act(
      Switch,
      { version: 8000 },
      { ...SAFE, quorum: 0.5, weight: 14 },
    );
    expect(heavy.counts.committed).toBe(2);

    await near.mesh.calibrate(['fast']);
    expect(await impedance()).toBeGreaterThan(7000);
    expect(await cli(place, 'mesh', 'calibrate', 'slow')).toMatchObject({
      code: 0,
      calibrated: ['slow'],
    });
    await expect.poll(impedance).toBeLessThan(1000);
    await expect.poll(ledger).toMatch(/"event":"calibrate"/);
    await expect(near.mesh.calibrate(['slwo'])).rejects.toThrow('no member matches slwo');
  });

  it('admits a member gradually only if it is new to an established mesh', async () => {
    const advance = movableClock();
    const { near, far, restart, serve } = await start();
    const declaration = { offers: [Ask, Broadcast, Delegate], answer: (_, { member }) => member };
    const { token } = await far.createMemberToken({ members: ['*'], ...LONG_LEASE });
    const enrol = async ({ home }, name) => {
      const { origin } = await serve({ home });
      return (
        await remote({
          url: origin,
          token,
          key: join(home, `${name}.key`),
          members: [name],
          ...declaration,
        })
      ).joined;
    };
    const onProbation = async ({ mesh }) =>
      (await mesh.members()).flatMap(({ name, probationUntil }) => (probationUntil ? name : []));
    const first = [
      await joined(far, { members: ['old'], ...declaration }),
      await enrol(far, 'old-device'),
    ];
    expect(await onProbation(near)).toEqual([]);

    await Promise.all(first.map((member) => member.leave()));
    advance(6);
    const second = [
      await joined(far, { members: ['old', 'new'], ...declaration }),
      await enrol(far, 'new-device'),
    ];
    expect(await onProbation(near)).toEqual(['new', 'new-device']);
    expect(await near.mesh.broadcast('hi')).toMatchObject({ received: 3 });
    expect(await near.mesh.delegate('x', { members: ['new'] })).toMatchObject({ value: 'new' });
    let sampled = 0;
    for (let i = 0; i < 60; i++) {
      sampled += Number((await near.mesh.ask('?', { sample: 1 })).groups[0].value === 'old');
    }
    expect(sampled).toBeGreaterThan(36); // about 53, and 20 without probation

    await Promise.all(second.map((member) => member.leave()));
    advance(-6); // a node starts only if its clock agrees with the database's
    const after = await restart();
    await joined(after.far, { members: ['old'], ...declaration });
    await enrol(after.far, 'old-device');
    await enrol(after.far, 'new-device');
    expect(await onProbation(after.near)).toEqual(['new-device']);
    advance(12);
    expect(await onProbation(after.near)).toEqual([]);
  });

  it('asks a person who is on call, and otherwise keeps the question until the next shift', async () => {
    const shift = laterShift();
    const { place, near, far, restart, serve } = await start([
      person('ann', { onCall: shift.onCall }),
      person('bob'),
    ]);
    const api = await serve();
    const answer = async (pending) => {
      const [question] = await questions(api);
      await reply(api, question, { value: 'yes' });
      return { ...question, result: await pending };
    };
    expect((await cli(place, 'mesh', 'who is on call?')).says).toEqual([
      expect.stringMatching(/^ann: not on call until/),
      'bob: on call (always)',
    ]);
    expect(await answer(near.mesh.ask('ok?'))).toMatchObject({
      member: 'bob',
      result: { invited: 1, reached: true },
    });

    await cli(place, 'mesh', 'on-call', 'bob', 'off');
    const task = await answer(far.mesh.delegate('sign it'));
    expect(task).toMatchObject({ member: 'ann', result: { outcome: 'done' } });
    expect(Date.parse(task.until)).toBeGreaterThan(shift.start);
    const asked = cli(place, 'ask', 'ok?');
    const announced = /until (\S+)/.exec((await answer(asked)).result.err)[1];
    expect(Date.parse(announced)).toBeGreaterThan(shift.start);
    expect(await near.mesh.delegate('now', { timeoutMs: 3000 })).toMatchObject({
      member: 'ann',
      outcome: 'timeout',
    });

    const after = await restart();
    await expect(after.near.mesh.delegate('x', { members: ['bob'] })).rejects.toThrow(
      'their hours are off',
    );
    expect(await cli(place, 'mesh', 'on-call', 'bob', 'declared')).toMatchObject({
      people: [{ name: 'bob', onCall: null }],
    });
    expect(await cli(place, 'mesh', 'on-call', 'bob', 'weekdays')).toMatchObject({ code: 2 });
    await expect(after.near.mesh.setOnCall('cy', null)).rejects.toMatchObject({
      code: 'not-found',
    });
  });
}
