/**
 * Shared code of the `command` and `worker` handlers, which run external programs: their common options, and the tracking of each
 * agent's processes so that they are stopped when the fleet closes.
 */
import { checkArgument, ClosedError, is, type OptionRules } from '../../../core/kernel/index.ts';
import type { AgentContext } from '../engine/index.ts';
import { Program, type ProgramSpec } from '../io/program.ts';

/** The working directory and the environment of a program. */
export interface ProgramOptions {
  /** The working directory. Default: that of this process. */
  readonly cwd?: string | URL;
  /** Variables added to the environment of this process. `undefined` removes one. */
  readonly env?: Readonly<Record<string, string | undefined>>;
}

const anArgument = is.rule('a string without NUL characters', (value) => typeof value === 'string' && !value.includes('\0'));

export const PROGRAM_RULES: OptionRules<ProgramOptions> = {
  cwd: is.rule('a path or a file URL', (value) =>
    value instanceof URL ? value.protocol === 'file:' : is.path(value, '') === null,
  ),
  env: is.recordOf(is.optional(anArgument)),
};

/** Validates the arguments and copies them, so that later changes by the caller have no effect. */
export function toProgramSpec(owner: string, argv: readonly string[], { cwd, env }: ProgramOptions): ProgramSpec {
  checkArgument(owner, 'argv', argv, is.rule("a list such as ['python3', 'agent.py'], which no shell interprets", Array.isArray));
  checkArgument(owner, 'argv', argv, is.listOf(anArgument, 1));
  checkArgument(owner, 'argv[0]', argv[0], is.text);
  return { argv: [...argv], cwd, env: { ...env } };
}

/** The running programs of each agent, or null once its fleet has closed. */
const running = new WeakMap<AgentContext['runtime'], Set<Program> | null>();

export function startProgram({ runtime }: AgentContext, spec: ProgramSpec, onOutput: (chunk: Buffer) => void): Program {
  if (running.get(runtime) === null) throw new ClosedError(`agent ${runtime.name} is closed`);
  const programs = running.get(runtime) ?? new Set<Program>();
  if (!running.has(runtime)) {
    running.set(runtime, programs);
    runtime.onClose(async () => {
      running.set(runtime, null);
      await Promise.all([...programs].map((one) => one.stop()));
    });
  }
  const program = new Program(spec, onOutput);
  programs.add(program);
  void program.exited.then(() => programs.delete(program));
  return program;
}
