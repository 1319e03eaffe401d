/** Describes the program of a session as an agent, so that it starts as an agent's attempt does. */
import type { work } from '../contracts/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { PRESETS } from '../agents/io/presets/preset-table.ts';

const HOURS_MAX = 24;
const SHELL = {
  name: 'shell',
  kind: 'shell',
  timeout: HOURS_MAX * 3_600_000,
  attemptPrice: 0,
  usage: 'none',
  network: true,
  only: null,
} as const;

/**
 * Without an agent, the program is the user's shell. @throws ProblemError for an agent that has no
 * interactive mode.
 */
export function sessionAgent(agent: work.AgentSpec | null): work.AgentSpec {
  if (agent === null) {
    return { ...SHELL, argv: ['sh', '-c', 'exec "$SHELL"'], resume: [], passEnv: [] };
  }
  if (agent.kind === 'preset') return { ...agent, timeout: SHELL.timeout };
  throw new ProblemError({
    kind: 'usage',
    what: `agent ${agent.name} has no interactive mode; only a preset has one: ${PRESETS.map(({ name }) => name).join(', ')}`,
    next: 'use --shell, and start your program there',
  });
}

/**
 * Every attempt belongs to an agent, also one that only takes a person's edits. This is that agent
 * in a run that has no other.
 */
export function standInAgent(): work.AgentSpec {
  const refusal = 'echo "this task has no agent: continue it with skein open --shell" >&2; exit 1';
  return { ...SHELL, argv: ['sh', '-c', refusal], resume: [], passEnv: [], network: false };
}
