// Sentences that a mock model translates, for any place of a fleet.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { agent, Ask, fleet } from '../../../../src/entry/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { calls, endpoint, hangs } from '../../runs/model-agent/endpoint.ts';
import { runCli } from '../places.ts';
import { PATIENT, recorder, Switch } from './meshes.ts';

export const FREEZE = calls(['freeze', { targets: ['gateway'], except: ['gateway.2'] }]);
export const SENTENCE = 'bench the gateways, but leave gateway.2 alone';
export const KEY = 'dummy-key-for-the-mock';

/** The mock reports 1,000 input and 100 output tokens, so that each call costs 2 USD. */
export async function meshWithModel(place, script, options = {}) {
  const model = await endpoint(...script);
  onTestFinished(() => model.close());
  const gateway = agent('gateway', { actions: [Switch], instances: 3 }, recorder().handlers);
  const clerk = agent('clerk', { offers: [Ask] }, ({ text }) => `no to: ${text}`);
  const app = await place.open(fleet({ name: 'edge', agents: [gateway, clerk], ...options }));
  await expect.poll(async () => (await app.mesh.members()).length, PATIENT).toBe(4);

  const cwd = temporaryDirectory('operator');
  const entry = {
    model: 'openai-compatible/mock',
    baseUrl: model.url,
    apiKeyEnv: 'MOCK_KEY',
    price: { input: 1000, output: 10_000 },
  };
  writeFileSync(join(cwd, 'skein.yaml'), JSON.stringify({ agents: { mock: entry } }));
  const env = {
    PATH: process.env.PATH,
    HOME: cwd,
    USER: 'operator',
    MOCK_KEY: KEY,
    SKEIN_MODEL_BASE_URL: model.url,
  };
  const skein = async (args, more = {}) => {
    const { code, out } = await runCli([...args, ...place.flags], false, {
      cwd,
      env: { ...env, ...more },
    });
    return { code, ...JSON.parse(out) };
  };
  return {
    app,
    model,
    skein,
    say: (text) => skein(['mesh', text, '--model', 'mock']),
    quarantined: async () =>
      (await app.mesh.members()).flatMap(({ name, state }) =>
        state === 'up' ? [] : name.replace(/@.*/, ''),
      ),
  };
}

/**
 * `newPlace` resolves with a place from `places.ts`. In a cluster, the names of instances end with
 * `suffix`.
 */
export function modelSentenceTests(newPlace, suffix = '') {
  const freeze = calls(['freeze', { targets: ['gateway'], except: [`gateway.2${suffix}`] }]);

  it("runs a model's plan only after the operator confirms it", async () => {
    const { model, say, quarantined } = await meshWithModel(await newPlace(), [freeze]);

    expect((await say(SENTENCE)).says[0]).toContain('(2 of 3 members)');
    expect(await quarantined()).toEqual([]);
    expect(await say('do it')).toMatchObject({ code: 0 });
    expect(await quarantined()).toEqual(['gateway.1', 'gateway.3']);
    expect(model.sent).toHaveLength(1);
    expect(JSON.stringify(model.sent[0].body)).not.toContain('gateway.3');
  });

  it("charges the fleet's budget, and makes no call once it is exhausted", async () => {
    const { app, model, say } = await meshWithModel(await newPlace(), [FREEZE], {
      budget: { usd: 3 },
    });

    await say(SENTENCE);
    expect((await app.status()).budget.used).toMatchObject({ usd: 2, tokens: 1100 });
    await say(SENTENCE);
    expect(await say(SENTENCE)).toMatchObject({
      code: 3,
      what: expect.stringContaining('is exhausted'),
    });
    expect(model.sent).toHaveLength(2);
  });

  it('aborts the call at a halt, and makes no further one', async () => {
    const { model, say, skein } = await meshWithModel(await newPlace(), [hangs]);
    const saying = say(SENTENCE);
    await expect.poll(() => model.sent.length, PATIENT).toBe(1);

    await skein(['halt', 'fleet/edge']);
    expect(await saying).toMatchObject({ code: 3, what: expect.stringContaining('is HALTED') });
    expect(await say(SENTENCE)).toMatchObject({
      code: 3,
      what: expect.stringContaining('is HALTED'),
    });
    expect(model.sent).toHaveLength(1);
    expect(await skein(['mesh', 'who is slow?'])).toMatchObject({ code: 0 });
  });
}
