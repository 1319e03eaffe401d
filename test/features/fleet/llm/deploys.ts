/**
 * Chat agents before and after a deploy. Each looks an order up, and then waits for the approval of
 * a refund.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import * as openai from '@openai/agents';
import * as aiSdk from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import * as openaiAgents from 'skein/openai-agents';
import { z } from 'zod';
import { aiModel, openaiRunner } from './sdks.ts';

const order = z.string();
const fields = (more) => ({ schema: z.object({ order, ...more }) });
const guardrails = [{ name: 'is safe', run: async () => ({ behavior: { type: 'allow' } }) }];
const unasked = () => Promise.reject(new Error('needsApproval was asked again'));
const CHANGED = 'did not run, because it has changed';
const GONE = 'did not run, because it is no longer available';

/**
 * `before` and `after` change the tools; null removes one. The refund gets `input`, unless the
 * model is `told` why it did not run.
 */
const DEPLOYS = {
  nothing: {},
  'field-with-default': {
    after: { refund: fields({ why: order.default('other') }) },
    input: { why: 'other' },
  },
  'required-field': { after: { refund: fields({ why: order }) }, told: CHANGED },
  'field-removed': { after: { refund: { schema: z.object({}) } }, told: CHANGED },
  'no-approval': { after: { refund: { needsApproval: false } } },
  'live-approval': { after: { refund: { needsApproval: unasked } } },
  'approval-in-step': { before: { asksInStep: true }, after: { asksInStep: true } },
  renamed: { after: { refund: null, repay: {} }, told: GONE },
  'no-tools': { after: { refund: null, lookup: null }, told: GONE },
  'finished-default': { after: { lookup: fields({ why: order.default('other') }) } },
  'finished-required': { after: { lookup: fields({ why: order }) } },
  'finished-approval': { after: { lookup: { needsApproval: true } } },
  'finished-removed': {
    before: { lookup: { inputGuardrails: guardrails, outputGuardrails: guardrails } },
    after: { lookup: null },
  },
  'first-step': { after: { steps: ['plan'] } },
  'more-steps': { before: { steps: ['user'] }, after: { steps: ['plan', 'user', 'flags'] } },
  'fewer-steps': {
    before: { steps: ['plan', 'user'] },
    after: { steps: ['user'] },
    isNewOnly: true,
  },
  handoff: { sdk: 'openai', before: { handsOff: true }, after: { handsOff: true } },
  inactive: { sdk: 'ai', after: { activeTools: [] }, told: GONE },
  'now-denied': { sdk: 'ai', after: { toolApproval: () => 'denied' } },
  'was-invalid': { sdk: 'ai', before: { lookup: fields({ why: order }) }, lookups: 0 },
  'was-denied': {
    sdk: 'ai',
    before: { toolApproval: { lookup: 'denied' } },
    lookups: 0,
    isNewOnly: true,
  },
  'other-default': {
    sdk: 'ai',
    before: { refund: fields({ unit: order.default('usd') }) },
    after: { refund: fields({ unit: order.default('eur') }) },
    input: { unit: 'usd' },
  },
  'other-transform': {
    sdk: 'ai',
    after: { refund: fields({ order: order.transform((id) => `${id}0`) }) },
    told: CHANGED,
  },
  'dropped-field': {
    sdk: 'ai',
    before: { refund: fields({ dryRun: z.boolean().default(true) }) },
    told: CHANGED,
  },
};

export const CASES = ['ai', 'openai'].flatMap((sdk) =>
  Object.entries(DEPLOYS)
    .map(([name, deploy]) => ({ sdk, ...deploy, name: `${sdk}-${name}` }))
    .filter((deploy) => deploy.sdk === sdk),
);

/**
 * Release 0.4.0 stored no denials, and nothing that tells the steps of the settings function from
 * others.
 */
export const RELEASE_CASES = CASES.filter(({ isNewOnly }) => !isNewOnly);

/** `ran` gets the chat, the name and the input of each tool and step that runs. */
export async function deployed(home, url, version, ran = []) {
  const agents = ['ai', 'openai'].map((sdk) =>
    (sdk === 'ai' ? aiSdk : openaiAgents).chatAgent(
      sdk,
      async ({ text: chat }, ctx) => {
        const {
          steps = [],
          asksInStep,
          handsOff,
          activeTools,
          toolApproval,
          ...changed
        } = CASES.find(({ name }) => name === chat)[version] ?? {};
        for (const step of steps) await ctx.step(step, () => ran.push([chat, step]));
        const tools = Object.entries({ lookup: {}, refund: {}, ...changed })
          .filter(([, own]) => own !== null)
          .map(([name, { schema = z.object({ order }), ...own }]) => ({
            name,
            description: name,
            [sdk === 'ai' ? 'inputSchema' : 'parameters']: schema,
            needsApproval: asksInStep
              ? () => ctx.step('limit', () => name === 'refund')
              : name === 'refund',
            execute: (input) => ran.push([chat, name, input]) && `${name} done`,
            ...own,
          }));
        if (sdk === 'ai') {
          return {
            model: aiModel(url),
            tools: Object.fromEntries(tools.map((tool) => [tool.name, tool])),
            activeTools,
            toolApproval,
          };
        }
        const desk = new openai.Agent({
          name: 'desk',
          model: 'small',
          tools: tools.map(openai.tool),
        });
        return handsOff
          ? desk.clone({
              name: 'triage',
              tools: [],
              handoffs: [openai.handoff(desk, { onHandoff() {} })],
            })
          : desk;
      },
      sdk === 'ai' ? {} : { runner: openaiRunner(url) },
    ),
  );
  return { agents, app: await fleet({ name: 'shop', agents }).open({ home }) };
}

/** Returns the id of each turn, by its chat. */
export async function leaveWaiting(home, url, cases) {
  const { app, agents } = await deployed(home, url, 'before');
  const ids = {};
  for (const { name, sdk } of cases) {
    ids[name] = (
      await app.send(agents[sdk === 'ai' ? 0 : 1].contract, { chat: name, text: name })
    ).id;
  }
  while ((await app.approvals()).length + (await app.deadLetters()).length < cases.length) {
    await sleep(50);
  }
  await app.close();
  return ids;
}
