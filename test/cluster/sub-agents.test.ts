// Sub-agents run in other partitions than their caller, and on other nodes.
import { fleet } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { pendingApprovalId, site } from '../features/fleet/llm/chat-client.ts';
import { modelServer } from '../features/fleet/llm/model-server.ts';
import { expectUsersWithinLimits } from '../features/fleet/llm/supervised.ts';
import { billingAgent, team, TEAMS } from '../features/fleet/llm/supervisor.ts';
import { hasCluster, useCluster } from './cluster.ts';

const POLLING = { timeout: 60_000, interval: 20 };
const USERS = ['a', 'b', 'c', 'd'];

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, sub-agents', { timeout: 300_000 }, () => {
  const servers = useCluster();

  it('show their text, are approved on the page, and finish an approved tool after a stop', async () => {
    const { url } = await modelServer(team);
    const gate = Promise.withResolvers();
    const done = [];
    const execute = async ({ order }, ctx) => {
      await ctx.step('book', () => done.push(`booked ${order}`) && gate.promise);
      await ctx.step('pay', () => void done.push(`paid ${order}`));
      return 'refunded';
    };
    const billing = billingAgent(TEAMS[0], url, execute, { toolSteps: { refund: false } });
    const shop = fleet({
      name: 'shop',
      agents: [TEAMS[0].supervisor(url, { billing: [billing] }), billing],
    });
    const cluster = await servers.create();
    const [app] = await Promise.all([cluster.open(shop), cluster.open(shop)]);
    await cluster.balanced(2);

    const { page, request, history } = site(app);
    const turns = [];
    for (const user of USERS) {
      const chat = await page(user);
      await chat.sendMessage({ text: `refund ${user}` });
      expect(chat.lastMessage.parts.flatMap(({ text }) => text ?? [])).toEqual([
        `I will check ${user} now.`,
      ]);
      await request(user, '/main/approvals', { id: pendingApprovalId(chat), approved: true });
      await expect.poll(() => done, POLLING).toContain(`booked ${user}`);
      await request(user, '/main/stop', {});
      turns.push(chat.lastMessage.id);
    }
    // The stops travel between the partitions, and withdraw nothing that could be observed.
    await new Promise((resolve) => setTimeout(resolve, 2_000));
    gate.resolve();

    for (const id of turns) await expect(app.result(id)).rejects.toThrow('cancelled');
    expect(done.filter((step) => step.startsWith('paid'))).toHaveLength(USERS.length);
    for (const user of USERS) {
      const [, answer] = await history(user);
      expect(answer.parts.find(({ type }) => type === 'tool-refund')).toMatchObject({
        output: 'refunded',
      });
    }
  });

  it('keep each of 20 users within their limit through the kill of a node', async () => {
    const cluster = await servers.create({ leaseMs: 8000 });
    const options = { ...cluster.settings, node: 'killed', home: cluster.homeOf('killed') };
    await expectUsersWithinLimits(options, (desk) => cluster.open(desk));
  });
});
