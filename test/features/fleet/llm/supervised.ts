/**
 * Compares what each user of a supervisor has spent, through a kill, with the meter of the
 * provider.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { modelServer } from './model-server.ts';
import { defineSupervised, LIMIT_USD, TOPICS, USERS } from './supervised-fleet.ts';
import { textOf } from './supervisor.ts';

const POLLING = { timeout: 90_000, interval: 100 };
const usage = { prompt_tokens: 2_500, completion_tokens: 4_000, total_tokens: 6_500 };
const CALL_USD = 0.0675;

/**
 * Bills each call in full to the user whom its prompt names. While `isStalling`, the first user's
 * sub-agents hang in mid-answer.
 */
async function meteredProvider() {
  const meter = {
    usd: Object.fromEntries(USERS.map((user) => [user, 0])),
    isStalling: true,
    stalled: 0,
    lastCallAt: 0,
  };
  const { url } = await modelServer(({ messages, tools }) => {
    const user = textOf(messages.find(({ role }) => role === 'user'));
    meter.usd[user] += CALL_USD;
    meter.lastCallAt = Date.now();
    const results = messages
      .slice(messages.findLastIndex(({ role }) => role !== 'tool') + 1)
      .map(textOf);
    if (results.length > 0) return { usage, text: results.join('; ') };
    if (tools !== undefined) {
      return { usage, calls: TOPICS.map((topic) => [topic, { text: user }]) };
    }

    const stalls = meter.isStalling && user === USERS[0];
    meter.stalled += Number(stalls);
    return {
      usage,
      text: `Findings for ${user}`,
      hold: stalls ? new Promise(() => {}) : undefined,
    };
  });
  return Object.assign(meter, { url });
}

/**
 * `options` opens the fleet in the process that is killed, and `open` opens it again. The kill
 * waits for all eight calls of one user.
 */
export async function expectUsersWithinLimits(options, open) {
  const meter = await meteredProvider();
  const program = join(import.meta.dirname, 'supervised-fleet.ts');
  const child = spawn(process.execPath, [program, JSON.stringify([meter.url, options])], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  await expect.poll(() => meter.stalled, POLLING).toBe(TOPICS.length);
  child.kill('SIGKILL');
  await once(child, 'close');
  meter.isStalling = false;

  const app = await open(defineSupervised(meter.url).desk);
  for (const user of USERS) {
    expect(await app.forUser(user).result('first')).toBe(
      TOPICS.map(() => `Findings for ${user}`).join('; '),
    );
  }
  // Each user has asked for 30 calls, and can pay for 22. A lost call may be charged more than it
  // has cost.
  await expect
    .poll(() => Math.min(...Object.values(meter.usd)), POLLING)
    .toBeGreaterThan(LIMIT_USD * 0.75);
  await expect.poll(() => Date.now() - meter.lastCallAt, POLLING).toBeGreaterThan(5_000);
  expect(Object.entries(meter.usd).filter(([, usd]) => usd > LIMIT_USD + CALL_USD)).toEqual([]);
}
