/** How the agents reach the model, the repository and the gateways. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type AgentContext, NonRetryableError } from 'skein/fleet';
import { Switch } from './contracts.ts';

const SWITCH_ATTEMPTS_MAX = 30;

export async function askModel(
  ctx: Pick<AgentContext, 'signal' | 'spend'>,
  prompt: string,
  usd: number,
): Promise<string> {
  const body = JSON.stringify({ prompt, directory: process.cwd() });
  const response = await fetch(process.env['MODEL_URL']!, {
    method: 'POST',
    body,
    signal: ctx.signal,
  });
  if (!response.ok) throw new Error(`the model answered with status ${response.status}`);
  ctx.spend({ usd });
  return response.text();
}

/** A fast-forward, and safe to repeat: a commit that main already has is left alone. */
export async function mergeToMain(
  repository: string,
  commit: string,
  signal: AbortSignal,
): Promise<void> {
  const git = (...args: string[]) => promisify(execFile)('git', args, { cwd: repository, signal });
  await git('fetch', 'origin');
  if ((await git('rev-list', `origin/main..${commit}`)).stdout !== '') {
    await git('push', 'origin', `${commit}:main`);
  }
}

/**
 * All gateways switch at one instant. An action aborts if a node is lost meanwhile, and a slow
 * gateway can miss it: both are retried.
 */
export async function switchGateways(
  ctx: Pick<AgentContext, 'act' | 'sleep'>,
  setting: Switch,
): Promise<void> {
  let late = {};
  for (let attempt = 1; attempt <= SWITCH_ATTEMPTS_MAX; attempt++) {
    const result = await ctx.act(Switch, setting, {
      ...late,
      marginMs: Math.min(500 * attempt, 5000),
    });
    if (result.decision === 'commit') {
      const members = result.members.filter(
        ({ outcome }) => outcome !== 'committed' && outcome !== 'unknown',
      );
      if (members.length === 0) return;
      late = { members: members.map(({ name }) => name) };
    }
    await ctx.sleep(1000);
  }
  throw new NonRetryableError(
    `the gateways did not switch ${setting.feature} in ${SWITCH_ATTEMPTS_MAX} attempts`,
  );
}
