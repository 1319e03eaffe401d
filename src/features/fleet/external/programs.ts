/**
 * Shared code of the `command` and `worker` handlers, which run external programs: their common
 * options, and the tracking of each agent's processes so that they are stopped when the fleet
 * closes.
 */
import { checkArgument, ClosedError, is, type OptionRules } from '../../../core/kernel/index.ts';
import type { AgentContext } from '../engine/index.ts';
import { Program, type ProgramSpec } from '../io/program.ts';
import { agentServices } from '../engine/execution/context-services.ts';

/** The working directory and the environment of a program. */
export interface ProgramOptions {
  /** The working directory. Default: that of this process. */
  readonly cwd?: string | URL;
  /** Variables added to the environment of this process. `undefined` removes one. */
  readonly env?: Readonly<Record<string, string | undefined>>;
}

const anArgument = is.rule(
  'a string without NUL characters',
  (value) => typeof value === 'string' && !value.includes('\0'),
);

export const PROGRAM_RULES: OptionRules<ProgramOptions> = {
  cwd: is.rule('a path or a file URL', (value) =>
    value instanceof URL ? value.protocol === 'file:' : is.path(value, '') === null,
  ),
  env: is.recordOf(is.optional(anArgument)),
};

/** Validates the arguments and copies them, so that later changes by the caller have no effect. */
export function toProgramSpec(
  owner: string,
  argv: readonly string[],
  { cwd, env }: ProgramOptions,
): ProgramSpec {
  checkArgument(
    owner,
    'argv',
    argv,
    is.rule("a list such as ['python3', 'agent.py'], which no shell interprets", Array.isArray),
  );
  checkArgument(owner, 'argv', argv, is.listOf(anArgument, 1));
  checkArgument(owner, 'argv[0]', argv[0], is.text);
  return { argv: [...argv], cwd, env: { ...env } };
}

export function startProgram(
  ctx: AgentContext,
  spec: ProgramSpec,
  onOutput: (chunk: Buffer) => void,
): Program {
  const { closers } = agentServices(ctx);
  if (closers.signal.aborted) throw new ClosedError(`agent ${ctx.runtime.name} is closed`);

  const program = new Program(spec, onOutput);
  void program.exited.then(closers.add(() => program.stop()));
  return program;
}
