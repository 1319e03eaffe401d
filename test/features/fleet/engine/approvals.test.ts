import { join } from 'node:path';

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { flow } from '../../../../src/core/contracts/index.ts';
import { signDecision } from '../../../../src/features/fleet/engine/approvals/approval-signature.ts';
import {
  decideApproval,
  readApprovals,
} from '../../../../src/features/fleet/engine/approvals/approval-store.ts';
import { agent } from '../../../../src/features/fleet/engine/index.ts';
import { openMemory } from '../../../../src/features/memory/open.ts';
import { changeStored } from '../../../../src/platform/host-commands.ts';
import { defineContract } from '../../../../src/core/protocol/index.ts';
import { openOperator } from '../../../../src/runtime/embedded/halt/operator.ts';
import { readEntries } from '../../../../src/runtime/embedded/store/ledger/entries.ts';
import { activate, reviewer, writePolicy } from '../../../core/governance/reviewers.ts';
import { eventually } from '../../../support/poll.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { Job, open, outputsOf } from '../external/fleets.ts';

const shape = z.object({ order: z.string(), amount: z.number(), note: z.string().optional() });
const Refund = defineContract('shop.intent.refund.v1', shape, { orderingKey: 'order' });
const above = (amount: string, type = Refund.type) =>
  `forbid (principal, action == Action::"${type}", resource) when { context.input.amount.greaterThan(decimal("${amount}")) };`;
const POLICY = `@approval("above 50") ${above('50.00')}`;

function shop() {
  const root = temporaryDirectory('fleet');
  const home = join(root, '.skein');
  const [paid, asked] = [[], []];
  const pay = agent(
    'pay',
    { inputs: [Refund], concurrency: 1, maxAttempts: 1 },
    ({ amount }, { attempt }) => void paid.push([amount, attempt]),
  );
  const start = (more = {}) =>
    open({ agents: [pay], policy: POLICY, onApproval: (one) => asked.push(one), ...more }, home);
  const request = (n = 0) =>
    eventually(() => asked[n] ?? Promise.reject(new Error('nothing waits')));
  return { root, home, paid, asked, pay, start, request };
}

const ledgerOf = (home: string) =>
  readEntries(readApprovals(home).flows[0].store).map(({ body }) => Buffer.from(body).toString());

describe('a message that needs approval', { timeout: 60_000 }, () => {
  it('blocks its ordering key until it is approved, but uses no concurrency slot or attempt', async () => {
    const { home, paid, start, request } = shop();
    const app = await start();
    for (const [order, amount] of [
      ['a', 50.01],
      ['a', 1],
      ['b', 50],
    ]) {
      await app.send(Refund, { order, amount });
    }
    const { id, ...waiting } = await request();
    await eventually(() => expect(paid).toEqual([[50, 1]]));
    expect(waiting).toMatchObject({
      fleet: 'shop',
      agents: ['pay'],
      reason: 'above 50',
      data: { order: 'a', amount: 50.01 },
    });
    expect(await app.approvals()).toMatchObject([{ id }]);
    expect((await app.status()).agents).toMatchObject([{ awaitingApproval: 1, failed: 0 }]);
    const decided = await decideApproval(home, id, 'approve', { comment: 'fine' });
    expect(decided).toMatchObject({
      value: { applied: 'now', by: expect.stringMatching(/\(operator:local\/\w{8}\)$/) },
    });
    await app.settled();
    expect(paid).toEqual([
      [50, 1],
      [50.01, 1],
      [1, 1],
    ]);
    expect(readApprovals(home).flows[0].records).toEqual([]);
    expect(
      ledgerOf(home).filter((body) => body.includes(decided.value.by) && body.includes('fine')),
    ).toHaveLength(1);
  });

  it.each(['running', 'stopped'])(
    'becomes a dead letter when it is rejected while the fleet is %s, and a retry asks again',
    async (state) => {
      const { home, paid, start, request } = shop();
      let app = await start();
      await app.send(Refund, { order: 'a', amount: 60 });
      const { id } = await request();
      if (state === 'stopped') await app.close();
      expect(await decideApproval(home, id, 'reject', { comment: 'a duplicate' })).toMatchObject({
        ok: true,
      });
      if (state === 'stopped') app = await start();
      await app.settled();
      const letters = await app.deadLetters();
      expect(JSON.stringify(letters)).toMatch(/rejected by .*: a duplicate/);
      await app.retry(letters[0].key);
      expect((await request(1)).id).not.toBe(id);
      expect(paid).toEqual([]);
    },
  );

  it('requests one approval across receivers and restarts, even if the rule is removed', async () => {
    const { home, paid, asked, pay, start, request } = shop();
    const agents = [pay, agent('book', { inputs: [Refund] }, () => void paid.push('booked'))];
    let app = await start({ agents });
    await app.send(Refund, { order: 'a', amount: 60 });
    const { id } = await request();
    for (const policy of [POLICY, undefined]) {
      await app.close();
      app = await start({ agents, policy });
    }
    await eventually(async () => expect((await app.approvals())[0].agents).toHaveLength(2));
    expect(paid).toEqual([]);
    await decideApproval(home, id, 'approve');
    await app.settled();
    expect(paid.length).toBe(2);
    expect(asked.length).toBe(1);
    expect(ledgerOf(home).filter((body) => body.includes('"requested"'))).toHaveLength(1);
  });

  it('is denied by a forbid rule without @approval, whether or not it was already approved', async () => {
    const { home, paid, asked, start, request } = shop();
    const first = await start({ policy: POLICY + above('1000.0') });
    await first.send(Refund, { order: 'a', amount: 2000 });
    await first.send(Refund, { order: 'b', amount: 500 });
    const { id } = await request();
    await first.close();
    await decideApproval(home, id, 'approve');
    const second = await start({ policy: POLICY + above('100.0') });
    await second.settled();
    expect(asked.length).toBe(1);
    expect((await second.deadLetters()).length).toBe(2);
    expect(paid).toEqual([]);
  });

  it('is not released by a non-operator key, an altered decision or a decision for other data', async () => {
    const { root, home, paid, start, request } = shop();
    const app = await start();
    await app.send(Refund, { order: 'a', amount: 60 });
    const { id, messageId, hash } = await request();
    const { path } = reviewer(root, 'stranger');
    expect(await decideApproval(home, id, 'approve', { key: path })).toMatchObject({
      problem: { kind: 'policy' },
    });
    const terms = { message: messageId, hash, decision: 'reject', comment: '', at: 1 } as const;
    const own = openOperator(join(home, 'operator.seed'));
    const foreign = signDecision({ ...terms, decision: 'approve' }, openOperator(path), 'operator');
    await expect(app.host.say(flow.ApproveIntent, foreign)).rejects.toThrow(
      'does not belong to an operator',
    );
    const altered = { ...signDecision(terms, own, 'operator'), decision: 'approve' } as const;
    await expect(app.host.say(flow.ApproveIntent, altered)).rejects.toThrow('signature is invalid');
    await app.close();
    const [{ store, records }] = readApprovals(home).flows;
    const decision = signDecision(
      { ...terms, decision: 'approve', hash: 'f'.repeat(64) },
      own,
      'operator',
    );
    await changeStored(store, (all) => {
      const write = {
        ...all.find(({ table }) => table === 'approval'),
        value: JSON.stringify({ ...records[0], decision }),
      };
      return { write, body: {}, causation: null };
    });
    const again = await start();
    await again.settled();
    expect(JSON.stringify(await again.deadLetters())).toContain('signed for another message');
    expect(paid).toEqual([]);
  });

  it.each(['open', 'gated'])(
    'is emitted by an agent, but appears in the outputs only after it is approved (contract risk: %s)',
    async (risk) => {
      const { home, start, request } = shop();
      const Payout = defineContract('shop.intent.payout.v1', shape, { risk });
      const triage = agent('triage', { inputs: [Job], outputs: [Payout] }, ({ text }, ctx) =>
        ctx.emit(Payout, { order: text, amount: Number(text) }),
      );
      const policy = `@approval("why") ${above('50.00', Payout.type).replace('principal', 'principal == Agent::"agent:shop/triage"')}`;
      const app = await start({
        agents: [triage],
        policy,
        rules: [{ kind: 'message', name: Payout.type }],
      });
      for (const text of ['60', '5']) await app.send(Job, { text });
      const { id, agents } = await request();
      await eventually(async () =>
        expect(await app.outputs()).toMatchObject([{ message: { data: { amount: 5 } } }]),
      );
      expect(agents).toEqual([]);
      await decideApproval(home, id, 'approve');
      expect(await outputsOf(app)).toMatchObject([{ amount: 5 }, { amount: 60 }]);
    },
  );

  it('holds a call, and reads and shows data that is stored in a blob', async () => {
    const { home, start, request } = shop();
    const Wire = defineContract('shop.intent.wire.v1', shape, { result: z.string() });
    const note = `${'x'.repeat(300_000)}urgent`;
    const bank = agent('bank', { offers: [Wire] }, () => 'sent');
    const caller = agent('caller', { inputs: [Job], outputs: [Refund] }, async (_, ctx) => {
      ctx.emit(Refund, { order: await ctx.call(Wire, { order: 'a', amount: 1, note }), amount: 1 });
    });
    const policy = `@approval("urgent") forbid (principal == Agent::"agent:shop/caller", action == Action::"${Wire.type}", resource)
      when { context.input has note && context.input.note like "*urgent" };`;
    const app = await start({ agents: [caller, bank], policy });
    await app.send(Job, { text: '' });
    const { id, data } = await request();
    expect(data.note === note).toBe(true);
    await decideApproval(home, id, 'approve');
    expect(await outputsOf(app)).toEqual([{ order: 'sent', amount: 1 }]);
  });

  it('survives an onApproval that throws, and is withdrawn by cancel', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    const app = await shop().start({ onApproval: () => Promise.reject(new Error('chat is down')) });
    const { id } = await app.send(Refund, { order: 'a', amount: 60 });
    await eventually(() =>
      expect(warn).toHaveBeenCalledWith(expect.stringContaining('chat is down')),
    );
    await app.cancel(id);
    await app.settled();
    expect(await app.approvals()).toEqual([]);
  });

  it('is held or denied by the activated policy, also for a low-risk contract', async () => {
    const { root, home, paid, asked, start, request } = shop();
    const reviewers = ['alice', 'bob'].map((name) => reviewer(root, name));
    const test = (amount: number, verdict: string) => ({
      type: Refund.type,
      principal: 'a',
      resource: 'b',
      input: { amount },
      expect: verdict,
    });
    writePolicy(root, reviewers, {
      'shop.cedarschema': `entity Agent; entity Resource; action "${Refund.type}" appliesTo { principal: Agent, resource: Resource, context: { input: { amount: decimal } } };`,
      'shop.cedar': `permit (principal, action, resource); ${POLICY} ${above('100.0')}`,
      'tests/shop.json': JSON.stringify([test(50, 'allow'), test(50.5, 'ask'), test(101, 'deny')]),
    });
    expect(await activate(root, reviewers)).toMatchObject({ value: { active: true } });
    const app = await start({ policy: undefined });
    for (const amount of [60.5, 200]) await app.send(Refund, { order: String(amount), amount });
    await request();
    for (const { id } of asked) await decideApproval(home, id, 'approve');
    await app.settled();
    expect(paid.map(([amount]) => amount)).toEqual([60.5]);
    expect(await app.deadLetters()).toHaveLength(1);
  });
});

it('denies an operation that needs approval but cannot wait for one, such as storing a memory', async () => {
  const root = temporaryDirectory('fleet');
  const reviewers = ['alice', 'bob'].map((name) => reviewer(root, name));
  const type = 'memory.intent.learn.v1';
  writePolicy(root, reviewers, {
    'memory.cedarschema': `entity Agent; entity Resource; action "${type}" appliesTo { principal: Agent, resource: Resource };`,
    'memory.cedar': '@id("ask-first") @approval("why") forbid (principal, action, resource);',
    'tests/memory.json': JSON.stringify({ type, principal: 'a', resource: 'b', expect: 'deny' }),
  });
  expect(await activate(root, reviewers)).toMatchObject({ value: { active: true } });
  const memory = await openMemory({ home: join(root, '.skein') });
  onTestFinished(() => memory.close());
  await expect(memory.learn({ text: 'a fact' })).rejects.toThrow('needs-approval by ask-first');
}, 60_000);
