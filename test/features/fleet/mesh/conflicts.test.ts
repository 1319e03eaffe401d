import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  agent,
  defineContract,
  Escalation,
  fleet,
  person,
  Resolve,
  Type,
} from '../../../../src/entry/index.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { opened } from '../running-fleets.ts';
import { names, quarantined, repairable } from './conflicts.ts';
import { serveFunction, useSecret } from './functions.ts';
import { command, idle, joined, PATIENT, SAFE, Switch, terminalCommand } from './meshes.ts';
import { questions, reply } from './people.ts';
import { LONG_LEASE, remote } from './remote-members.ts';

const ANY = { quorum: 0.01, ...SAFE };
/** Long enough for a node to look at its conflicts twice. */
const TWO_CHECKS_MS = 2500;

const edge = (...agents) => fleet({ name: 'edge', agents });
const gateway = (handlers, actions = [Switch, Resolve], instances = 2) =>
  agent('gateway', { actions, instances }, handlers);
const open = (definition, options = {}) => opened(definition, { onEvent() {}, ...options });
const released = (app) => expect.poll(() => quarantined(app), PATIENT).toEqual([]);
const conflicts = async ({ mesh }) => (await mesh.status()).conflicts;
const escalated = (app) =>
  expect.poll(async () => (await conflicts(app))[0]?.escalatedAt, PATIENT).toBeTypeOf('number');

async function serve({ home }) {
  const api = await startApi({ home });
  onTestFinished(() => api.close());
  return api;
}

describe('a member that acts on Resolve', { timeout: 120_000 }, () => {
  it('repairs itself, is released, and gets the current value', async () => {
    const { handlers, resolved, versions } = repairable('gateway.2');
    const app = await open(edge(gateway(handlers)));
    const { id } = await app.mesh.act(Switch, { version: 1 }, { ...ANY, keep: true });

    await expect.poll(() => versions.get('gateway.2'), PATIENT).toBe(1);
    expect(resolved).toEqual([
      {
        member: 'gateway.2',
        type: 'DATA_CONTRADICTION',
        strategy: 'provenance-trace',
        action: Switch.type,
        operation: id,
      },
    ]);
    expect((await terminalCommand(app.home, 'mesh', 'conflicts')).out).toContain(
      'resolved by provenance-trace',
    );
    expect(await app.metrics()).toMatch(/skein_mesh_conflicts_total\{.*event="resolved".*\} 1/);
    expect((await command(app.home, 'verify')).code).toBe(0);
  });

  it('may be joined, remote or a function', async () => {
    useSecret();
    const { options, resolved } = repairable('cache', 'kiosk', 'cdn');
    const app = await open(edge(idle));
    const { token } = await app.createMemberToken({ members: ['kiosk'], ...LONG_LEASE });
    await joined(app, { members: ['cache'], ...options });
    await remote({ url: (await serve(app)).origin, token, members: ['kiosk'], ...options });
    await app.mesh.register('cdn', (await serveFunction(await app.mesh.publicKey(), options)).url);
    await app.mesh.act(Switch, { version: 1 }, ANY);

    await released(app);
    expect(resolved.map(({ member }) => String(member)).toSorted()).toEqual([
      'cache',
      'cdn',
      'kiosk',
    ]);
    expect((await app.mesh.act(Switch, { version: 2 }, SAFE)).counts.committed).toBe(3);
  });

  it('is not asked while a policy forbids it, and is asked after a restart without that policy', async () => {
    const { handlers, resolved } = repairable('gateway.2');
    const policy = `forbid (principal, action == Action::"${Resolve.type}", resource);`;
    const app = await open(fleet({ name: 'edge', agents: [gateway(handlers)], policy }));
    await app.mesh.act(Switch, { version: 1 }, ANY);
    await sleep(TWO_CHECKS_MS);
    expect(resolved).toEqual([]);
    await app.close();

    await released(await open(edge(gateway(handlers)), { home: app.home }));
    expect(resolved).toHaveLength(1);
  });

  it('is not asked during a halt', async () => {
    const { options, resolved } = repairable('cache');
    const app = await open(edge(idle));
    const first = await joined(app, { members: ['cache'], ...options, actions: [Switch] });
    await app.mesh.act(Switch, { version: 1 }, ANY);
    await command(app.home, 'halt', 'agent/cache');
    await first.leave();
    await joined(app, { members: ['cache'], ...options });
    await sleep(TWO_CHECKS_MS);
    expect(resolved).toEqual([]);

    await command(app.home, 'resume', 'halt/1', '--yes');
    await released(app);
  });

  it('stays quarantined if an operator freezes it during its repair', async () => {
    const { handlers, resolved } = repairable('gateway.2');
    const prepare = (payload, ctx) =>
      ctx.type === Resolve.type
        ? app.mesh.quarantine([ctx.member])
        : handlers.prepare(payload, ctx);
    const app = await open(edge(gateway({ ...handlers, prepare })));
    await app.mesh.act(Switch, { version: 1 }, ANY);
    await expect.poll(() => resolved, PATIENT).toHaveLength(1);
    await sleep(TWO_CHECKS_MS);
    expect(await conflicts(app)).toMatchObject([{ member: 'gateway.2', heldBy: 'operator' }]);
  });

  it('is escalated after three repairs that leave it in conflict with the current value', async () => {
    const { handlers, resolved } = repairable();
    const prepare = (_, ctx) =>
      ctx.type === Switch.type && ctx.member === 'gateway.2' && ctx.conflict('never');
    const app = await open(edge(gateway({ ...handlers, prepare })));
    await app.mesh.act(Switch, { version: 1 }, { ...ANY, keep: true });
    await escalated(app);
    expect(resolved).toHaveLength(3);
  });
});

describe('an open conflict', { timeout: 120_000 }, () => {
  it("is put to a person once, also across a restart, without the member's text", async () => {
    const definition = edge(
      gateway(repairable('gateway.1', 'gateway.2').handlers, [Switch]),
      person('oncall'),
    );
    const first = await open(definition);
    const api = await serve(first);
    await first.mesh.act(Switch, { version: 1 }, ANY);
    const [question] = await questions(api);
    expect(question.data).toMatchObject({
      members: 'gateway.1, gateway.2',
      type: 'DATA_CONTRADICTION',
      priority: 2,
    });
    expect(JSON.stringify(question)).not.toContain('secret');
    await first.close();

    const app = await open(definition, { home: first.home });
    await sleep(TWO_CHECKS_MS);
    expect(await questions(api)).toMatchObject([{ id: question.id }]);
    await reply(api, question, { value: true });
    await released(app);
    expect((await terminalCommand(app.home, 'mesh', 'incidents')).out).toContain(
      'resolved by oncall',
    );
  });

  it('shows in skein status once it is escalated, and ends with a record when its member is healed', async () => {
    const app = await open(
      edge(gateway(repairable('gateway.2').handlers, [Switch]), person('oncall')),
    );
    const status = async () => (await terminalCommand(app.home, 'status')).out;
    await app.mesh.act(Switch, { version: 1 }, ANY);
    await expect
      .poll(status, { interval: 1000, timeout: 60_000 })
      .toContain('conflicts of members need a person (1 open)');

    await app.mesh.heal(['gateway.2']);
    expect((await terminalCommand(app.home, 'mesh', 'conflicts')).out).toContain(
      'resolved by an operator',
    );
    await expect.poll(() => app.metrics(), PATIENT).toMatch(/skein_mesh_escalated_conflicts\S* 0/);
  });

  it('ends with skein mesh resolve, which withdraws the question', async () => {
    const app = await open(
      edge(gateway(repairable('gateway.2').handlers, [Switch]), person('oncall')),
    );
    const api = await serve(app);
    await app.mesh.act(Switch, { version: 1 }, ANY);
    await questions(api);
    expect((await terminalCommand(app.home, 'mesh', 'conflicts', '--open')).out).toContain(
      'escalated: gateway.2',
    );
    await expect(app.mesh.resolve('gateway.1', 'fixed')).rejects.toMatchObject({
      code: 'not-found',
    });

    expect((await command(app.home, 'mesh', 'resolve', 'gateway.2', 'rolled', 'back')).code).toBe(
      0,
    );
    expect(await quarantined(app)).toEqual([]);
    await questions(api, 0);
    expect((await command(app.home, 'mesh', 'conflicts')).out).toContain(
      'an operator: rolled back',
    );
  });

  it('is escalated after three failed repairs, and stays open if the answer is no', async () => {
    let attempts = 0;
    const asked = [];
    const commit = (_payload, _prepared, { type }) =>
      type === Resolve.type && Promise.reject(new Error(`failure ${++attempts}`));
    const triage = agent(
      'triage',
      { offers: [Escalation] },
      ({ members }) => (asked.push(members), false),
    );
    const app = await open(edge(gateway({ ...repairable('gateway.2').handlers, commit }), triage));
    await app.mesh.act(Switch, { version: 1 }, ANY);
    await escalated(app);
    await sleep(TWO_CHECKS_MS);
    expect(attempts).toBe(3);
    expect(asked).toEqual(['gateway.2']);
    expect(await quarantined(app)).toEqual(['gateway.2']);
  });

  it("leaves none of a user's data behind after their erasure", async () => {
    const Order = defineContract(
      'order',
      Type.Object({ who: Type.String(), note: Type.String() }),
      { user: 'who' },
    );
    let note;
    const prepare = (_, ctx) =>
      ctx.type === Switch.type ? ctx.conflict(note) : Promise.reject(new Error(note));
    const clerk = agent('clerk', { inputs: [Order] }, async (order, ctx) => {
      note = order.note;
      await ctx.act(Switch, { version: 1 });
    });
    const events = [];
    const definition = edge(gateway({ prepare, commit() {} }), clerk, person('oncall'));
    const app = await open(definition, { onEvent: (event) => events.push(event) });
    await app.send(Order, { who: 'ann', note: 'lives-on-elm-street' });
    await questions(await serve(app));
    await app.forgetUser('ann');
    await app.close();

    expect(JSON.stringify(events)).not.toContain(note);
    const files = readdirSync(app.home, { recursive: true, withFileTypes: true }).filter((entry) =>
      entry.isFile(),
    );
    expect(
      files.filter(({ parentPath, name }) => readFileSync(join(parentPath, name)).includes(note)),
    ).toEqual([]);
  });

  it('is escalated at once if it is critical, and otherwise at its deadline', async () => {
    const prepare = (_, ctx) =>
      ctx.conflict('wrong', ctx.member === 'gateway.1' ? 'HASH_MISMATCH' : 'DATA_CONTRADICTION');
    const definition = edge(gateway({ prepare, commit() {} }, [Switch]));
    const events = [];
    const first = await open(definition, { onEvent: ({ detail }) => events.push(detail) });
    await first.mesh.act(Switch, { version: 1 }, ANY);
    await escalated(first);
    expect(events.filter((text) => text?.includes('needs a person'))).toEqual([
      expect.stringContaining('gateway.1 (HASH'),
    ]);
    await first.close();

    const clock = () => performance.timeOrigin + performance.now() + 600_000;
    const app = await open(definition, { home: first.home, clock });
    await expect
      .poll(async () => (await conflicts(app))[1].escalatedAt, PATIENT)
      .toBeTypeOf('number');
  });
});

describe('the limits of a quorum', { timeout: 120_000 }, () => {
  it('abort an action with too many conflicts, and do not count other failures', async () => {
    const prepare = ({ version }, ctx) => {
      if (!['m1', 'm2'].includes(ctx.member)) return;
      if (version === 1) throw new Error('down');
      ctx.conflict('newer');
    };
    const app = await open(edge(idle));
    await joined(app, { members: names('m', 10), actions: [Switch], prepare, commit() {} });
    const act = (version, conflictMax) =>
      app.mesh.act(Switch, { version }, { ...SAFE, quorum: 0.5, conflictMax });

    expect((await act(1, 0)).decision).toBe('commit');
    expect((await act(2, 0.2)).decision).toBe('commit');
    await app.mesh.heal();
    expect((await act(3, 0.1)).reason).toBe(
      '2 of 10 members are in conflict, and the limit is 10 %: resolve the conflicts first',
    );
    await app.mesh.heal();
    const args = [
      'mesh',
      'act',
      Switch.type,
      '{"version":4}',
      '--quorum',
      '50%',
      '--conflict-max',
      '0%',
    ];
    expect(JSON.parse((await command(app.home, ...args)).out).reason).toContain('the limit is 0 %');
    await expect(act(5, 5)).rejects.toThrow('a share from 0 to 1');
  });

  it('wait for a slow conflict before a fixed target time', async () => {
    const prepare = (_, ctx) =>
      ctx.member === 'gateway.2' && sleep(500).then(() => ctx.conflict('newer'));
    const app = await open(edge(gateway({ prepare, commit() {} }, [Switch])));
    const { reason } = await app.mesh.act(
      Switch,
      { version: 1 },
      { quorum: 0.5, conflictMax: 0, at: Date.now() + 4000 },
    );
    expect(reason).toContain('1 of 2 members are in conflict');
  });

  it('wait for the members in transit, and abort when the time runs out', async () => {
    const prepare = ({ version }, ctx) =>
      ctx.member === 'gateway.2' && sleep(version * 3000, null, { ref: false });
    const app = await open(edge(gateway({ prepare, commit() {} }, [Switch])));
    const limits = { quorum: 0.5, transitMax: 0.1, marginMs: 500 };
    expect((await app.mesh.act(Switch, { version: 1 }, limits)).counts.prepared).toBe(2);
    const { phases } = await app.mesh.cascade(
      Switch,
      { version: 9 },
      { ...limits, strategy: 'parallel', timeoutMs: 5000 },
    );
    expect(phases[0].result).toMatchObject({
      decision: 'abort',
      reason: expect.stringContaining('1 were in transit'),
    });
  });
});
