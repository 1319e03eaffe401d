// A small shop: a repository with scripted coding agents, and a support fleet with a mock model and
// two customers.
import { agent, defineContract, fleet, NonRetryableError, Type } from 'skein/fleet';
import { modelServer } from '../../features/fleet/llm/model-server.ts';
import { SDKS } from '../../features/fleet/llm/sdks.ts';
import {
  FIX,
  INCOMPLETE_FIX,
  OWN_TEST,
  project,
  REPRODUCTION,
  write,
} from '../../features/runs/evidence/project.ts';
import { request, runToEnd, shell } from '../../features/runs/repositories.ts';
import { startApi } from '../http/fixture.ts';
import { startScene } from '../http/runs-start-fixture.ts';

export const ADA = 'ada@example.com';
export const BOB = 'bob@example.com';
export const Recall = defineContract(
  'recall',
  Type.Object({ from: Type.String(), text: Type.String() }),
  { user: 'from' },
);
const Order = defineContract(
  'order',
  Type.Object({ customer: Type.String(), item: Type.String() }),
  { user: 'customer' },
);

const feeTest = (net, fee) =>
  `import assert from 'node:assert';\nimport test from 'node:test';\nimport { fee } from './fee.js';\n\n` +
  `test('the fee', () => {\n  assert.equal(fee(${net}), ${fee});\n});\n`;
const NEW_FEE = `export function fee(net) {
  if (net < 0) {
    throw new RangeError('negative amount');
  }
  return net >= 50 ? 0 : 4;
}
`;

// A fix waits for the test to create an ignored file in its clone: it stays incomplete after
// `step.1`, and is completed after `step.2`. The new fee edits a test, so it is held.
const AGENT = `case "$SKEIN_PROMPT" in
'Write a reproduction'*) ${REPRODUCTION.replace('// hidden-marker\n', '')};;
'The files have a reproduction'*) ;;
*'blank field'*)
  ${INCOMPLETE_FIX}until [ -e step.1 ] || [ -e step.2 ]; do sleep 0.1; done
  if [ -e step.1 ]; then rm step.1; ${OWN_TEST}else ${FIX}fi
  echo 'A blank field now parses as 0.';;
*'4 euros'*) ${write('fee.js', NEW_FEE) + write('fee.test.js', feeTest(10, 4))}echo 'Shipping costs 4 euros, and is free from 50.';;
*) echo 'What should shipping cost from now on?';;
esac`;

const CONFIG = `checks: [node --test]
reproduce: true
candidates: 2
limits: { cost: 5, agents: 1 }
agents:
  coder: { command: sh agent.sh, price: 0.25, description: Fixes bugs }
  writer: { command: sh agent.sh, price: 0.1, description: Writes documentation }
`;

const REPLIES = {
  'I am vegetarian. Which box suits me?': {
    text: 'The garden box has no meat or fish. It costs 40 euros a week.',
  },
  'Where is order A-17?': {
    text: 'Order A-17 left our kitchen on Monday, and should have arrived yesterday.',
  },
  'It came crushed. Please refund it.': { calls: [['refund', { order: 'A-17' }]] },
  'Do you deliver on Saturdays?': { text: 'Yes, between 9 and 13.' },
};

function reply({ messages }) {
  if (JSON.stringify(messages[0]).includes('lasting facts')) {
    const fact = { text: 'Is vegetarian', subject: null, value: null, since: null };
    return {
      text: JSON.stringify({
        facts: JSON.stringify(messages).includes('user: I am vegetarian') ? [fact] : [],
      }),
    };
  }
  const last = JSON.stringify(messages.at(-1));
  const [, known] = Object.entries(REPLIES).find(([question]) => last.includes(question));
  return { ...known, usage: { prompt_tokens: 4200, completion_tokens: 160, total_tokens: 4360 } };
}

/**
 * Run 1 has ended with a question. Ada has a memory and a refund that awaits approval, and Bob's
 * order has a failed step.
 */
export async function startShop() {
  const top = project({
    'fee.js': 'export function fee(net) {\n  return 5;\n}\n',
    'fee.test.js': feeTest(10, 5),
    'agent.sh': AGENT,
    'skein.yaml': CONFIG,
    '.gitignore': 'step.*\n',
  });
  const scene = await startScene(top);
  const agents = [{ ...shell('coder', 'sh agent.sh'), timeoutMs: 120_000, attemptPrice: 250_000 }];
  const checks = [
    {
      name: null,
      command: 'node --test',
      directory: '',
      kind: null,
      timeoutMs: null,
      source: '--check',
    },
  ];
  const messages = ['Lower the shipping fee (id: fee)'];
  await runToEnd(
    top,
    request(top, {
      messages,
      agents,
      checks,
      evidence: 'full',
      sandbox: false,
      wallTimeMs: 900_000,
    }),
  );

  const courier = { isDown: true, steps: [] };
  const { url } = await modelServer(reply);
  const tools = { refund: { needsApproval: true, execute: () => ({ refunded: 40 }) } };
  const support = SDKS[0].chatAgent(url, tools, { memory: true });
  const ship = agent('ship', { inputs: [Order] }, async (_, ctx) => {
    await ctx.step('charge card', () => courier.steps.push('charged'));
    await ctx.step('book courier', () => {
      if (courier.isDown) throw new NonRetryableError('the courier answered 503');
      return courier.steps.push('booked');
    });
  });
  const recall = agent('recall', { offers: [Recall] }, async ({ text }, ctx) =>
    (await ctx.recall(text)).map((one) => one.text),
  );
  const api = await startApi({
    cwd: top,
    fleets: [fleet({ name: 'shop', agents: [support, ship, recall] })],
  });
  const [app] = api.fleets;
  const [diet, where, refund, saturday] = Object.keys(REPLIES);
  for (const [user, text] of [
    [BOB, saturday],
    [ADA, diet],
    [ADA, where],
  ]) {
    await app.call(support.contract, { chat: user.slice(0, 3), user, text });
    await app.settled();
  }
  const order = await app.send(Order, { customer: BOB, item: 'Family box' });
  await app.settled();
  await app.send(support.contract, { chat: 'ada', user: ADA, text: refund });
  return { scene, api, app, courier, order };
}
