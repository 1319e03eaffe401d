/**
 * Resolves the user's choice of agent, from the command line or skein.yaml, into an `AgentSpec`. It also detects which presets
 * (known agent programs) are installed and logged in. It starts no process.
 */
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import type { work } from '../../../../../core/contracts/index.ts';
import { parseAcpCommand } from '../acp/agent.ts';
import { cloudOf, credentialNames } from '../agent-variables.ts';
import { modelPrices, type UserPrices } from '../claude-prices.ts';
import { argvOf, chooseModel, type ModelWish, NO_WISH } from '../model/choice.ts';
import { presetArgv } from './preset-command.ts';
import { splitWords } from '../split-words.ts';
import { type Preset, presetBehind, presetOf, PRESETS, presetStartedBy } from './preset-table.ts';
import { PLACEHOLDER, placeholderInCode } from '../shell-line.ts';
import { loginFoldersAmong, pathOf, stateFault } from '../state-folders.ts';

export interface AgentWish {
  /** The agent's name within the run. Several agents may use the same program. */
  readonly name: string;
  /**
   * For example `claude`, `claude --model haiku`, `acp:gemini --acp`, `model:openai/gpt-5`, `recorded:dir`, `sh:./fix.sh {task}`
   * or just `./fix.sh {task}`.
   */
  readonly spec: string;
  readonly args: readonly string[];
  readonly passEnv: readonly string[];
  readonly timeoutMs: number | null;
  readonly attemptPrice: number | null;
  readonly state?: readonly string[];
  readonly prices?: UserPrices;
  /** Settings for a `model:` agent. */
  readonly model?: ModelWish;
}

export type AgentAnswer =
  | { readonly ok: true; readonly agent: work.AgentSpec }
  | { readonly ok: false; readonly kind: 'unknown' | 'missing'; readonly what: string; readonly next: string };

interface Surroundings {
  readonly cwd: string;
  readonly path: string;
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Paths that the user made readable in the sandbox. */
  readonly read?: readonly string[] | undefined;
}

const TIMEOUT_MS = 30 * 60_000; // per attempt; published agent runs on single tasks finish well within this

/** Resolves a requested agent to its spec. Reads the file system only to check that the program, packages or recordings exist. */
export function resolveAgent(wish: AgentWish, from: Surroundings): AgentAnswer {
  const answer = specOf(wish, from);
  if (!answer.ok || wish.state !== undefined || !['shell', 'acp'].includes(answer.agent.kind)) return answer;
  // Make readable login folders writable state. A wrapper that could read a login but not save it would use up the refresh token
  // and log the user out.
  const isKnown = (presetBehind(answer.agent) ?? presetStartedBy(answer.agent)) !== undefined;
  const state = isKnown ? [] : loginFoldersAmong(from.read ?? [], from.env ?? {});
  return state.length === 0 ? answer : { ok: true, agent: { ...answer.agent, state } };
}

function specOf(wish: AgentWish, from: Surroundings): AgentAnswer {
  const shared = {
    name: wish.name,
    timeout: wish.timeoutMs ?? TIMEOUT_MS,
    attemptPrice: wish.attemptPrice,
    resume: [] as string[],
    usage: 'none' as const,
    passEnv: [...wish.passEnv],
    network: false,
    only: null,
    ...(wish.state === undefined ? {} : { state: [...wish.state] }),
  };
  const passEnvOf = (preset: Preset | undefined): string[] => [
    ...new Set([...credentialNames(preset, from.env ?? {}), ...wish.passEnv]),
  ];
  const unknown = (what: string, next: string): AgentAnswer => ({
    ok: false,
    kind: 'unknown',
    what: `agent ${wish.name}: ${what}`,
    next,
  });
  const wrongState = wish.state?.map((path) => stateFault(path, from.env ?? {})).find((fault) => fault !== null);
  if (wrongState !== undefined) return unknown(`state: ${wrongState}`, "name the agent's own folder, such as ~/.myagent");
  if (wish.spec.startsWith('acp:')) {
    const acp = parseAcpCommand(wish, from);
    if (!acp.ok) return acp;
    const agent = { ...shared, kind: 'acp' as const, argv: acp.argv, resume: ['{session}'], network: true };
    return { ok: true, agent: { ...agent, usage: 'acp-jsonl', passEnv: passEnvOf(presetBehind(agent)) } };
  }
  // `claude --model haiku` is the preset with extra flags. A spec with a placeholder or a Skein variable is a custom command
  // line.
  const isOwnLine = wish.spec.search(PLACEHOLDER) >= 0 || /\$(?:\{|SKEIN_)/.test(wish.spec);
  const preset = isOwnLine ? undefined : presetOf(wish.spec.trim().split(/\s/, 1)[0]!);
  if (preset !== undefined) {
    const words = splitWords(wish.spec);
    if (words === null) return unknown(`a quote is not closed in: ${wish.spec}`, 'close it, or put a backslash before it');
    const flags = [...words.slice(words[1] === preset.command[1] ? 2 : 1), ...wish.args];
    // The program would mistake a positional argument for its prompt. Only aider accepts them, as file names.
    const operand = flags.includes('--')
      ? '--'
      : preset.fileFlag === undefined && flags[0]?.startsWith('-') === false
        ? flags[0]
        : null;
    if (operand !== null)
      return unknown(
        `"${operand}" is not a flag, and ${preset.name} would not get the task`,
        `give only flags after ${preset.name}, or write the whole command with {prompt} in it`,
      );
    if (findOnPath(preset.command[0]!, from.path) === null) {
      const what = `agent ${wish.name}: ${preset.command[0]} is not on PATH`;
      return { ok: false, kind: 'missing', what, next: `install it: ${preset.install}; then ${preset.credentials}` };
    }
    const agent = {
      ...shared,
      kind: 'preset' as const,
      argv: presetArgv(preset, flags),
      resume: [...preset.resume],
      network: true,
    };
    const prices = wish.prices === undefined || preset.usage !== 'claude-stream-json' ? {} : { prices: modelPrices(wish.prices) };
    return { ok: true, agent: { ...agent, ...prices, usage: preset.usage, passEnv: passEnvOf(preset) } };
  }
  if (wish.spec.startsWith('model:')) {
    const answer = chooseModel(wish.name, wish.spec, wish.model ?? NO_WISH, { cwd: from.cwd, env: from.env ?? {} });
    if (!answer.ok) return answer;
    const passEnv = [...new Set([answer.model.keyFrom, ...wish.passEnv])].filter((name) => name !== '');
    return {
      ok: true,
      agent: { ...shared, kind: 'model', argv: argvOf(answer.model), usage: 'skein-jsonl', passEnv, network: true },
    };
  }
  if (wish.spec.startsWith('recorded:')) {
    const directory = resolve(from.cwd, wish.spec.slice('recorded:'.length));
    if (statSync(directory, { throwIfNoEntry: false })?.isDirectory() !== true) {
      const what = `agent ${wish.name}: there is no directory ${directory}`;
      return { ok: false, kind: 'missing', what, next: 'put one <task-id>.patch per task there, as `git diff` prints them' };
    }
    return { ok: true, agent: { ...shared, kind: 'recorded', argv: ['recorded', directory], attemptPrice: 0 } };
  }
  const line = wish.spec.startsWith('sh:') ? wish.spec.slice('sh:'.length) : wish.spec;
  if (!wish.spec.startsWith('sh:') && /^[A-Za-z][\w-]*$/.test(line)) {
    const names = PRESETS.map((row) => row.name).join(', ');
    const what = `agent "${line}" is not known: it is not a preset (${names}) and not defined under agents: in skein.yaml`;
    return {
      ok: false,
      kind: 'unknown',
      what,
      next: `for a program of that name write --agent 'sh:${line}', or --agent 'acp:${line}' if it speaks the Agent Client Protocol`,
    };
  }
  if (line.trim() === '') {
    return { ok: false, kind: 'unknown', what: `agent ${wish.name} has no command`, next: "write --agent 'sh:./fix.sh {task}'" };
  }
  const command = wish.args.length === 0 ? line : `${line} ${wish.args.map(shellWord).join(' ')}`;
  const inCode = placeholderInCode(command);
  if (inCode !== null)
    return unknown(
      `${inCode.placeholder} is inside code that ${inCode.program} runs, so text from a task would be run too`,
      `pass ${inCode.placeholder} as an argument of its own or on stdin, or read the variable SKEIN_${inCode.placeholder.slice(1, -1).toUpperCase()} in the code`,
    );
  return { ok: true, agent: { ...shared, kind: 'shell', argv: ['sh', '-c', command], network: true } };
}

/** Lists the presets whose program is on PATH, in table order, each with its command line. */
export function agentsOnPath(path: string): readonly { name: string; command: string }[] {
  return PRESETS.filter((row) => findOnPath(row.command[0]!, path) !== null).map((row) => ({
    name: row.name,
    command: presetArgv(row, []).map(shellWord).join(' '),
  }));
}

/**
 * Looks for a preset's login by checking which variables and files exist. `seen` is where it was found, or null. `next` explains
 * how to log in. `hidden` is the cloud provider's credentials folder, which the sandbox hides unless the user exposes it.
 */
export function loginOf(
  name: string,
  env: Readonly<Record<string, string | undefined>>,
): { readonly seen: string | null; readonly next: string; readonly hidden: string | null } {
  const preset = presetOf(name)!;
  const key = preset.keys.find((variable) => (env[variable] ?? '') !== '' && preset.providerKeys?.includes(variable) !== true);
  const files = preset.state.flatMap((folder) => (folder.login === undefined ? [] : [join(pathOf(folder, env), folder.login)]));
  const file = files.find((path) => existsSync(path))?.replace(`${env.HOME ?? homedir()}/`, '~/');
  const cloud = cloudOf(preset, env);
  return { seen: cloud?.selectedBy ?? key ?? file ?? null, next: preset.credentials, hidden: cloud?.folder ?? null };
}

export function findOnPath(program: string, path: string): string | null {
  for (const directory of path.split(delimiter)) {
    if (directory === '') continue;
    const file = join(directory, program);
    try {
      accessSync(file, constants.X_OK);
      if (statSync(file).isFile()) return file;
    } catch {
      // Try the next directory.
    }
  }
  return null;
}
