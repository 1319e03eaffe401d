/**
 * Five model-backed reviewers vote on a proposal. The vote ends as soon as three agree, and the
 * other model calls are aborted.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { generateText } from 'ai';
import { agent, aiUsage, defineContract, fleet, Type } from 'skein/fleet';
import { startMockEndpoint } from './mock-endpoint.ts';

const ROLES = ['product', 'security', 'privacy', 'compliance', 'operations'];
const Vote = defineContract('vote', Type.Object({ proposal: Type.String() }), {
  result: Type.Object({
    verdict: Type.String({ pattern: '^(approve|reject)$' }),
    reason: Type.String(),
  }),
});

const { MODEL_BASE_URL, MODEL, MODEL_API_KEY } = process.env;
if (MODEL_BASE_URL === undefined) {
  console.log('MODEL_BASE_URL is not set: a scripted mock on 127.0.0.1 replies, not a model.');
} else if (MODEL === undefined) {
  console.error(`Set MODEL to the id of a model at ${MODEL_BASE_URL}.`);
  process.exit(2);
}
const baseURL = MODEL_BASE_URL ?? (await startMockEndpoint(ROLES.length));
const model = createOpenAICompatible({ name: 'endpoint', baseURL, apiKey: MODEL_API_KEY ?? '' })(
  MODEL ?? 'mock',
);

const reviewers = ROLES.map((role) =>
  agent(role, { offers: [Vote], timeoutMs: 300_000, maxAttempts: 2 }, async ({ proposal }, ctx) => {
    const reply = await ctx.step('model', async ({ signal }) => {
      const prompt = `You are the ${role} reviewer. Reply with "approve" or "reject", and one sentence on a second line.\n\n${proposal}`;
      const { text, usage } = await generateText({
        model,
        prompt,
        abortSignal: signal,
        maxRetries: 0,
      });
      ctx.spend(aiUsage(usage));
      return text;
    });
    // The contract refuses any other verdict, which fails only this reviewer.
    const [, verdict = '', reason = ''] = /^\W*(\w+)\W*(.*)$/s.exec(reply) ?? [];
    return { verdict: verdict.toLowerCase(), reason: reason.trim() };
  }),
);

const home = mkdtempSync(join(tmpdir(), 'skein-vote-'));
// An agent's first model call reserves about 220,000 tokens. All five must fit, or the others would
// wait behind a slow one.
const app = await fleet({ name: 'review', agents: reviewers, budget: { tokens: 1_200_000 } }).open({
  home,
});
try {
  const proposal =
    process.argv[2] ?? 'Extend the lifetime of session tokens from one day to one year.';
  console.log(
    'Notice that the vote ends as soon as three agree, without waiting for the slowest reviewer.',
  );
  console.log(`Proposal: ${proposal}\n`);
  const began = performance.now();
  const vote = app.mesh.gather(
    Vote,
    { proposal },
    { quorum: { count: 3 }, agreeOn: ({ verdict }) => verdict, timeoutMs: 300_000 },
  );
  for await (const outcome of vote) {
    const said = outcome.ok
      ? `${outcome.value.verdict}: ${outcome.value.reason}`
      : `failed: ${outcome.error}`;
    console.log(
      `${outcome.latencyMs.toFixed(0).padStart(6)} ms  ${outcome.member.padEnd(10)}  ${said}`,
    );
  }
  const { reached, reason, agreed, invited, unanswered } = await vote;
  console.log(
    reached
      ? `\nDecision: ${agreed[0]!.value.verdict}, by ${agreed.length} of ${invited}.`
      : `\nNo quorum: ${reason}.`,
  );
  if (unanswered.length > 0) console.log(`Aborted: ${unanswered.join(', ')}.`);
  const tookMs = Math.round(performance.now() - began);
  console.log(
    `Result: the vote took ${tookMs} ms, and waited for ${invited - unanswered.length} of ${invited} reviewers.`,
  );
  process.exitCode = reached ? 0 : 1;
} finally {
  await app.close();
  rmSync(home, { recursive: true, force: true });
}
