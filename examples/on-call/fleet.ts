/**
 * An on-call team. Every node runs this file with `skein up`, beside its own clone of the
 * repository `shop`.
 */
import { agent, codingAgent, fleet, NonRetryableError } from 'skein/fleet';
import { shard } from 'skein/shards';
import { Alert, Closed, Diagnose, Probe, Release } from './contracts.ts';
import { askModel, mergeToMain, switchGateways } from './tools.ts';

/** The shards bid for each alert. The one whose scope matches wins, and otherwise the cheapest. */
const diagnostician = (name: string, usd: number, scope = {}) =>
  shard(
    name,
    { offers: [Diagnose], scope, bid: () => usd, maxCostUsd: 0.5 },
    async ({ symptom }, ctx) => ({
      shard: name,
      feature: await ctx.step(
        'diagnose',
        () => askModel(ctx, `Which feature causes this? ${symptom}`, usd),
        { reserve: { usd } },
      ),
    }),
  );
const shards = [
  diagnostician('checkout', 0.2, { domain: 'checkout' }),
  diagnostician('senior', 0.4),
  diagnostician('junior', 0.1),
];

const coder = codingAgent('coder', { repository: 'shop', agent: 'scripted', maxCostUsd: 4 });

const responder = agent('responder', { inputs: [Alert], outputs: [Closed] }, async (alert, ctx) => {
  const { id, symptom } = alert;
  const { feature, shard: winner } = await ctx.call(Diagnose, alert);

  const poll = await ctx.gather(Probe, { feature }, { quorum: { count: 2 }, agreeOn: '.' });
  if (!poll.reached) {
    throw new NonRetryableError(`no two gateways agree on whether ${feature} fails`);
  }
  if (poll.agreed[0]?.value === false) {
    return ctx.emit(Closed, { id, shard: winner, outcome: 'false alarm' });
  }
  await switchGateways(ctx, { feature, commit: null });

  const lesson = `"${symptom}" in ${feature} is fixed by commit `;
  const known = (await ctx.recall(lesson))
    .find(({ text }) => text.startsWith(lesson))
    ?.text.slice(lesson.length);
  const task = { task: id, title: `Fix ${feature}.js: ${symptom}`, branch: `fix/${id}` };
  const { commit, message } =
    known === undefined ? await ctx.call(coder.contract, task) : { commit: known, message: '' };
  if (commit === null) {
    throw new NonRetryableError(`${feature} stays off, because there is no fix: ${message}`);
  }

  await ctx.call(Release, { feature, commit }); // waits for a person: see the policy
  if (known === undefined) ctx.learn(lesson + commit);
  ctx.emit(Closed, {
    id,
    shard: winner,
    outcome: known === undefined ? 'fixed' : 'fixed from memory',
  });
});

const releaser = agent('releaser', { offers: [Release] }, async (release, ctx) => {
  await ctx.step('merge', ({ signal }) => mergeToMain('shop', release.commit, signal));
  await switchGateways(ctx, release);
});

export default fleet({
  name: 'on-call',
  agents: [responder, ...shards, coder, releaser],
  sources: [{ contract: Alert, nats: process.env['SKEIN_NATS']!, subject: 'alerts' }],
  budget: { usd: 10 },
  policy: `@approval("a release needs a person")
    forbid (principal, action == Action::"ops.intent.release.v1", resource);`,
});
