/**
 * Compares a fleet's spending with the meter of its provider, for any place of a fleet. No price
 * and no reservation is set.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { defineDesk } from './metered-fleet.ts';
import { modelServer } from './model-server.ts';

const POLLING = { timeout: 60_000, interval: 10 };

export const CALL_USD = 0.0675;
export const budget = { usd: 1 };
const FLEET_FILE = join(import.meta.dirname, 'metered-fleet.ts');
const OUTPUT_USD = 0.0075;
const ANSWER = `${'x'.repeat(499)} `.repeat(4);
const usage = { prompt_tokens: 20_000, completion_tokens: 500, total_tokens: 20_500 };
const LONG = 'the '.repeat(20_000);

/**
 * Bills 20,000 input tokens for any prompt. From the call `stallsFrom` on, it writes and bills half
 * of the answer, and hangs.
 */
export async function meteredProvider(stallsFrom = Infinity) {
  const meter = { usd: 0, stalled: 0, extractions: 0, stallsFrom, times: [], url: '' };
  const { url } = await modelServer((body, number) => {
    const stalls = number >= meter.stallsFrom;
    const isExtraction = JSON.stringify(body.messages[0]).includes('lasting facts');
    meter.usd += CALL_USD - (stalls ? OUTPUT_USD / 2 : 0);
    meter.stalled += Number(stalls);
    meter.extractions += Number(isExtraction);
    meter.times.push(Date.now());
    return {
      usage,
      text: isExtraction ? '{"facts":[]}' : ANSWER,
      hold: stalls ? new Promise(() => {}) : undefined,
    };
  });
  return Object.assign(meter, { url });
}

export const agentStatus = async (app) =>
  (await app.status()).agents.find(({ name }) => name === 'support');

/**
 * Waits until the budget has stopped the fleet, and checks the meter against the budget and against
 * Skein's total.
 */
export async function expectStopped(app, meter, tolerance = 0.02) {
  await expect
    .poll(async () => {
      const { exhausted, reserved } = (await agentStatus(app)).budget;
      return { exhausted, reserved };
    }, POLLING)
    .toEqual({ exhausted: true });
  const { total, limit } = (await agentStatus(app)).budget;
  expect(meter.usd).toBeLessThanOrEqual(limit.usd + 2 * CALL_USD);
  expect(Math.abs(total.usd / meter.usd - 1)).toBeLessThanOrEqual(tolerance);
}

/** Runs `metered-fleet.ts`, and kills it while calls hang. */
async function crash(meter, settings, openOptions) {
  const child = spawn(process.execPath, [FLEET_FILE, JSON.stringify([settings, openOptions])], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  await expect.poll(() => meter.stalled, POLLING).toBeGreaterThan(0);
  child.kill('SIGKILL');
  await once(child, 'close');
  meter.stallsFrom = Infinity;
}

/**
 * `newPlace` resolves with `open(definition)`, which returns the running nodes, and with the
 * `options` of one more node.
 */
export function meteredTests(newPlace) {
  describe.each(['ai', '@openai/agents'])(
    '100 chats on %s stay within their budget',
    { timeout: 120_000 },
    (sdk) => {
      async function start(options, stallsFrom) {
        const meter = await meteredProvider(stallsFrom);
        const place = await newPlace();
        const { desk, send } = defineDesk({ sdk, url: meter.url, budget, ...options });
        const nodes = await place.open(desk);
        return { meter, place, desk, send, nodes, app: nodes[0] };
      }

      /** Resolves once every chat has a call that hangs, or waits for one. */
      async function stalled() {
        const started = await start({ instructions: LONG }, 9);
        const { app, meter, send } = started;
        const sent = await send(app, 100);
        await expect
          .poll(async () => {
            const { done, running, awaitingBudget } = await agentStatus(app);
            return (
              done === 8 &&
              running > 0 &&
              running === meter.stalled &&
              done + running + awaitingBudget === 100
            );
          }, POLLING)
          .toBe(true);
        meter.stallsFrom = Infinity;
        return { ...started, sent };
      }

      it('if the provider reports far more tokens than the prompt suggests', async () => {
        const { app, meter, send } = await start();
        await send(app, 100);
        await expectStopped(app, meter);
        expect(await app.deadLetters()).toEqual([]);
      });

      it('through cancellation', async () => {
        const { app, meter, sent } = await stalled();
        const turns = await Promise.all(sent.map(({ id }) => app.describe(id)));
        await Promise.all(
          turns.filter(({ state }) => state === 'running').map(({ id }) => app.cancel(id)),
        );
        await expectStopped(app, meter);
      });

      it('through a shutdown', async () => {
        const { nodes, meter, place, desk } = await stalled();
        await Promise.all(nodes.map((node) => node.drain({ timeoutMs: 100 })));
        await expectStopped((await place.open(desk))[0], meter);
      });

      it('through kill -9', async () => {
        const meter = await meteredProvider(6);
        const place = await newPlace();
        const settings = { sdk, url: meter.url, budget };
        await crash(meter, settings, place.options);
        await expectStopped((await place.open(defineDesk(settings).desk))[0], meter, 0.2);
      });

      it('in each renewed window', async () => {
        const perMs = 2000;
        const { app, meter, send } = await start({ budget: { usd: 0.2, perMs } });
        await send(app, 100);
        await expect.poll(() => meter.times.length, POLLING).toBeGreaterThan(8);
        const windows = Object.values(Object.groupBy(meter.times, (at) => Math.floor(at / perMs)));
        expect(Math.max(...windows.map(({ length }) => length * CALL_USD))).toBeLessThanOrEqual(
          0.2 + 2 * CALL_USD,
        );
      });
    },
  );
}
