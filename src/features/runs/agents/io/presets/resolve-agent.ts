/**
 * Resolves the user's choice of agent, from the command line or skein.yaml, into an `AgentSpec`. It
 * also detects which presets (known agent programs) are installed and logged in. It starts no
 * process.
 */
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, isAbsolute, join, resolve } from 'node:path';
import { nearest } from '../../../../../core/kernel/options.ts';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import type { work } from '../../../contracts/index.ts';
import { parseAcpCommand } from '../acp/agent.ts';
import { selectedCloud, credentialNames } from '../agent-variables.ts';
import type { TokenRates } from '../../../../../platform/llm/model-prices.ts';
import { storedOwnPrice, storedPrices } from '../cost/call-tally.ts';
import {
  modelToArgv,
  chooseModel,
  type ModelOptions,
  DEFAULT_MODEL_OPTIONS,
} from '../model/model-config.ts';
import { presetArgv } from './preset-command.ts';
import { splitWords } from '../split-words.ts';
import {
  type Preset,
  presetForAgent,
  findPreset,
  PRESETS,
  presetInShellCommand,
} from './preset-table.ts';
import { PLACEHOLDER, placeholderInCode } from '../shell-line.ts';
import { loginFoldersAmong, resolveStatePath, validateStatePath } from '../state-folders.ts';

export interface AgentRequest {
  /** The agent's name within the run. Several agents may use the same program. */
  readonly name: string;
  /**
   * For example `claude`, `claude --model haiku`, `acp:gemini --acp`, `model:openai/gpt-5`,
   * `recorded:dir`, `sh:./fix.sh {task}` or just `./fix.sh {task}`.
   */
  readonly spec: string;
  readonly args: readonly string[];
  readonly passEnv: readonly string[];
  readonly timeoutMs: number | null;
  readonly attemptPrice: number | null;
  /**
   * The folders in which the program keeps its own state, such as its login. They stay writable in
   * the sandbox.
   */
  readonly state?: readonly string[];
  /** In USD per million tokens, by a part of the model's name. */
  readonly prices?: Readonly<Record<string, TokenRates>>;
  /** The price of a preset or an ACP agent, in micro-USD per million tokens. */
  readonly tokenPrice?: TokenRates;
  /** Settings for a `model:` agent. */
  readonly model?: ModelOptions;
}

/** On failure, `what` is the error message and `next` suggests a fix. */
export type AgentResolution =
  | { readonly ok: true; readonly agent: work.AgentSpec }
  | {
      readonly ok: false;
      readonly kind: 'unknown' | 'missing';
      readonly what: string;
      readonly next: string;
    };

interface ResolveContext {
  readonly cwd: string;
  readonly path: string;
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Paths that the user made readable in the sandbox. */
  readonly read?: readonly string[] | undefined;
}

// Per attempt; published agent runs on single tasks finish well within this.
const DEFAULT_TIMEOUT_MS = 30 * 60_000;

/**
 * Resolves a requested agent to its spec. Reads the file system only to check that the program,
 * packages or recordings exist.
 */
export function resolveAgent(request: AgentRequest, context: ResolveContext): AgentResolution {
  const answer = buildAgentSpec(request, context);
  if (!answer.ok || request.state !== undefined || !['shell', 'acp'].includes(answer.agent.kind)) {
    return answer;
  }

  // If the command starts no known agent program directly, it may still be a wrapper script around
  // one. So any login folder that the user made readable is made writable too, by adding it to
  // `state`. A program that could read its login but not save it would use up the single-use
  // refresh token, and so log the user out.
  const isKnown =
    (presetForAgent(answer.agent) ?? presetInShellCommand(answer.agent)) !== undefined;
  const state = isKnown ? [] : loginFoldersAmong(context.read ?? [], context.env ?? {});
  return state.length === 0 ? answer : { ok: true, agent: { ...answer.agent, state } };
}

function buildAgentSpec(request: AgentRequest, context: ResolveContext): AgentResolution {
  for (const path of request.state ?? []) {
    const problem = validateStatePath(path, context.env ?? {});
    if (problem === null) continue;
    return invalid(request, `state: ${problem}`, "name the agent's own folder, such as ~/.myagent");
  }

  const { spec } = request;
  if (spec.startsWith('acp:')) return resolveAcp(request, context);
  const preset = namedPreset(spec);
  if (preset !== undefined) return resolvePreset(request, preset, context);
  if (spec.startsWith('model:')) return resolveModel(request, context);
  if (spec.startsWith('recorded:')) return resolveRecorded(request, context);
  if (spec.startsWith('sh:')) return resolveShell(request, spec.slice('sh:'.length));
  const isBareName = /^[A-Za-z][\w-]*$/.test(spec);
  return isBareName ? unknownName(spec, context) : resolveShell(request, spec);
}

/**
 * `claude --model haiku` is the preset with extra flags. If the text has a placeholder such as
 * `{task}` or a variable such as `$SKEIN_TASK`, it is a custom shell command instead.
 */
function namedPreset(spec: string): Preset | undefined {
  const isCustomCommand = spec.search(PLACEHOLDER) >= 0 || /\$(?:\{|SKEIN_)/.test(spec);
  const [program = ''] = spec.trim().split(/\s/, 1);
  return isCustomCommand ? undefined : findPreset(program);
}

function resolveAcp(request: AgentRequest, context: ResolveContext): AgentResolution {
  const acp = parseAcpCommand(request, context);
  if (!acp.ok) return acp;

  const agent: work.AgentSpec = {
    ...commonFields(request),
    kind: 'acp',
    argv: acp.argv,
    resume: ['{session}'],
    network: true,
  };
  const passEnv = passedVariables(request, presetForAgent(agent), context);
  return { ok: true, agent: { ...agent, ...priceField(request), usage: 'acp-jsonl', passEnv } };
}

function resolvePreset(
  request: AgentRequest,
  preset: Preset,
  context: ResolveContext,
): AgentResolution {
  const words = splitWords(request.spec);
  if (words === null) {
    return invalid(
      request,
      `a quote is not closed in: ${request.spec}`,
      'close it, or put a backslash before it',
    );
  }

  // Skip the program's name, and its subcommand if the user wrote that too.
  const flagsStart = words[1] === preset.command[1] ? 2 : 1;
  const flags = [...words.slice(flagsStart), ...request.args];
  const operand = findOperand(preset, flags);
  if (operand !== null) {
    return invalid(
      request,
      `"${operand}" is not a flag, and ${preset.name} would not get the task`,
      `give only flags after ${preset.name}, or write the whole command with {prompt} in it`,
    );
  }
  if (findOnPath(preset.command[0]!, context.path) === null) {
    return {
      ok: false,
      kind: 'missing',
      what: `agent ${request.name}: ${preset.command[0]} is not on PATH`,
      next: `install it: ${preset.install}; then ${preset.credentials}`,
    };
  }

  const agent: work.AgentSpec = {
    ...commonFields(request),
    kind: 'preset',
    argv: presetArgv(preset, flags),
    resume: [...preset.resume],
    network: true,
    ...priceField(request),
    usage: preset.usage,
    passEnv: passedVariables(request, preset, context),
  };
  return { ok: true, agent };
}

/**
 * Finds a positional argument, which the program would mistake for its prompt. Only a preset with
 * `fileFlag` (aider) accepts positional arguments, as file names.
 */
function findOperand({ fileFlag }: Preset, flags: readonly string[]): string | null {
  if (flags.includes('--')) return '--';
  const [first] = flags;
  if (first === undefined || first.startsWith('-') || fileFlag !== undefined) return null;
  return first;
}

function resolveModel(request: AgentRequest, { cwd, env }: ResolveContext): AgentResolution {
  const options = request.model ?? DEFAULT_MODEL_OPTIONS;
  const answer = chooseModel(request.name, request.spec, options, { cwd, env: env ?? {} });
  if (!answer.ok) return answer;

  const variables = new Set([answer.model.keyFrom, ...request.passEnv]);
  const agent: work.AgentSpec = {
    ...commonFields(request),
    ...priceField(request),
    kind: 'model',
    argv: modelToArgv(answer.model),
    usage: 'skein-jsonl',
    passEnv: [...variables].filter((name) => name !== ''),
    network: true,
  };
  return { ok: true, agent };
}

function resolveRecorded(request: AgentRequest, { cwd }: ResolveContext): AgentResolution {
  const directory = resolve(cwd, request.spec.slice('recorded:'.length));
  if (statSync(directory, { throwIfNoEntry: false })?.isDirectory() !== true) {
    return {
      ok: false,
      kind: 'missing',
      what: `agent ${request.name}: there is no directory ${directory}`,
      next: 'put one <task-id>.patch per task there, as `git diff` prints them',
    };
  }
  const argv = ['recorded', directory];
  return { ok: true, agent: { ...commonFields(request), kind: 'recorded', argv, attemptPrice: 0 } };
}

function resolveShell(request: AgentRequest, line: string): AgentResolution {
  if (line.trim() === '') {
    return {
      ok: false,
      kind: 'unknown',
      what: `agent ${request.name} has no command`,
      next: "write --agent 'sh:./fix.sh {task}'",
    };
  }

  const command = [line, ...request.args.map(shellWord)].join(' ');
  const inCode = placeholderInCode(command);
  if (inCode !== null) {
    const { placeholder, program } = inCode;
    const variable = `SKEIN_${placeholder.slice(1, -1).toUpperCase()}`;
    return invalid(
      request,
      `${placeholder} is inside code that ${program} runs, so text from a task would be run too`,
      `pass ${placeholder} as an argument of its own or on stdin, or read the variable ${variable} in the code`,
    );
  }
  const argv = ['sh', '-c', command];
  return { ok: true, agent: { ...commonFields(request), kind: 'shell', argv, network: true } };
}

function unknownName(name: string, { path }: ResolveContext): AgentResolution {
  const presetNames = PRESETS.map((preset) => preset.name);
  const what = `agent "${name}" is not known: it is not a preset (${presetNames.join(', ')}) and not defined under agents: in skein.yaml`;

  const similar = nearest(name.toLowerCase(), presetNames);
  const isTypo = similar !== null && findOnPath(name, path) === null;
  const asProgram = `for a program of that name write --agent 'sh:${name}', or --agent 'acp:${name}' if it speaks the Agent Client Protocol`;
  const next = isTypo ? `did you mean --agent ${similar}?` : asProgram;
  return { ok: false, kind: 'unknown', what, next };
}

function invalid({ name }: AgentRequest, what: string, next: string): AgentResolution {
  return { ok: false, kind: 'unknown', what: `agent ${name}: ${what}`, next };
}

/** The defaults for every kind of agent. The spec is stored, so an unset field is left out. */
function commonFields(request: AgentRequest): Omit<work.AgentSpec, 'kind' | 'argv'> {
  const fields = {
    name: request.name,
    timeout: request.timeoutMs ?? DEFAULT_TIMEOUT_MS,
    attemptPrice: request.attemptPrice,
    resume: [],
    usage: 'none' as const,
    passEnv: [...request.passEnv],
    network: false,
    // Not restricted to the tasks of one goal.
    only: null,
  };
  return request.state === undefined ? fields : { ...fields, state: [...request.state] };
}

function priceField({ tokenPrice, prices }: AgentRequest): Pick<work.AgentSpec, 'prices'> {
  const rows = tokenPrice === undefined ? storedPrices(prices ?? {}) : storedOwnPrice(tokenPrice);
  return rows.length === 0 ? {} : { prices: rows };
}

function passedVariables(
  request: AgentRequest,
  preset: Preset | undefined,
  { env }: ResolveContext,
): string[] {
  return [...new Set([...credentialNames(preset, env ?? {}), ...request.passEnv])];
}

/**
 * Warns if a shell agent starts with the path of a file that is not executable. Agents start in the
 * root of `repository`.
 */
export function unusableProgramNotes(
  { name, kind, argv }: work.AgentSpec,
  repository: string,
): string[] {
  if (kind !== 'shell') return [];
  const [program = ''] = splitWords(argv.at(-1)!) ?? [];
  if (!program.includes('/')) return [];
  const path = resolve(repository, program);
  if (!existsSync(path) || (statSync(path).mode & 0o111) !== 0) return [];

  const andCommit = isAbsolute(program) ? '' : ' and commit it';
  return [
    `agent ${name}: ${program} is not executable, so every attempt will fail; run chmod +x ${shellWord(program)}${andCommit}`,
  ];
}

/** Lists the presets whose program is on PATH, in table order, each with its command line. */
export function agentsOnPath(path: string): readonly { name: string; command: string }[] {
  const installed = PRESETS.filter(({ command }) => findOnPath(command[0]!, path) !== null);
  return installed.map((preset) => ({
    name: preset.name,
    command: presetArgv(preset, []).map(shellWord).join(' '),
  }));
}

/**
 * Looks for a preset's login by checking which variables and files exist.
 * - `seen` is the variable or file that was found, or null.
 * - `next` explains how to log in.
 * - `hidden` is the credentials folder of the selected cloud provider, if the login needs one. The
 *   sandbox hides it unless the user exposes it.
 */
export function detectLogin(
  name: string,
  env: Readonly<Record<string, string | undefined>>,
): { readonly seen: string | null; readonly next: string; readonly hidden: string | null } {
  const preset = findPreset(name)!;
  const key = preset.keys.find(
    (variable) => (env[variable] ?? '') !== '' && preset.providerKeys?.includes(variable) !== true,
  );
  const files = preset.state.flatMap((folder) =>
    folder.login === undefined ? [] : [join(resolveStatePath(folder, env), folder.login)],
  );
  const file = files.find((path) => existsSync(path))?.replace(`${env.HOME ?? homedir()}/`, '~/');
  const cloud = selectedCloud(preset, env);
  return {
    seen: cloud?.selectedBy ?? key ?? file ?? null,
    next: preset.credentials,
    hidden: cloud?.folder ?? null,
  };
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
