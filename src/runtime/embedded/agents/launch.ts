/** Everything that an agent's process starts with: arguments, environment, stdin and what its sandbox lets it reach. */
import { existsSync, lstatSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import type { Sandbox } from '../exec.ts';
import { claimsFromStart } from '../task-directory.ts';
import { acpJob, acpProgram, acpReadable } from './acp/agent.ts';
import { hasProxy, settingNames } from './agent-variables.ts';
import { commandOf, type CommandValues, failureText, filesText, promptText, taskText, variables } from './command.ts';
import { modelOf, programOf, readableOf } from './model/choice.ts';
import type { ModelJob } from './model/main.ts';
import type { AgentNeeds, Briefing } from './needs.ts';
import { presetCommand } from './presets/preset-command.ts';
import { presetBehind, presetStartedBy } from './presets/preset-table.ts';
import { pathOf, prepareState } from './state-folders.ts';

const CRITICAL_BID = '25'; // a quarter of a client's usual credits

export interface Launch {
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly stdin?: string;
  readonly sandbox: Sandbox;
  readonly stopSignal?: 'SIGINT' | undefined;
  /** Where the program records its tokens while it runs. */
  readonly journal: { readonly folder: string; readonly pattern: string } | null;
}

/** Writes the task file into `scratch` and creates the agent's state folders. The result gives one start of the program. */
export async function prepareLaunch(
  payload: work.AgentPayload,
  needs: AgentNeeds,
  scratch: string,
): Promise<(isResuming: boolean) => Launch> {
  const { agent, task, workspace } = payload;
  const preset = presetBehind(agent) ?? presetStartedBy(agent);
  const values = valuesOf(payload, needs, scratch);
  const taskFile = join(scratch, 'task.json');
  const { id, title, text, claims, checks, goal, input, directory, startedIn } = task;
  const shared = needs.shared?.(payload.run) ?? null;
  writeFileSync(
    taskFile,
    JSON.stringify(
      {
        id,
        title,
        text,
        claims,
        checks,
        goal,
        input,
        directory,
        startedIn,
        shared,
        failures: payload.failures,
        ...payload.dependencies,
      },
      null,
      2,
    ),
  );

  const settings = agent.network ? settingNames(preset, process.env) : [];
  const given = await needs.environment([...agent.passEnv, ...settings], join(scratch, 'tmp'));
  const state = await prepareState(preset, given, payload);
  const env = { ...given, ...state.env, SKEIN_TASK_FILE: taskFile };
  const readable = [
    ...(agent.kind === 'model' ? readableOf() : agent.kind === 'acp' ? acpReadable(agent.argv) : []),
    ...(preset?.readable ?? []).map((path) => pathOf({ paths: [path] }, given)),
  ];
  const sandbox: Sandbox = {
    mode: payload.sandbox,
    writable: [workspace, scratch, ...state.writable],
    network: agent.network,
    ...(readable.length === 0 ? {} : { readable }),
    // These programs keep lock and temporary files beside their state folders.
    ...(preset === undefined ? {} : { preserved: state.preserved, home: given.HOME ?? homedir() }),
  };
  const briefing = (await needs.briefing?.(payload)) ?? { prefix: '', delta: '' };
  const common = { env, sandbox, journal: null };

  return (isResuming) => {
    if (agent.kind === 'model')
      return { ...common, argv: programOf(agent.argv), ...modelInput(payload, values.prompt, briefing, env) };
    if (agent.kind === 'acp') return { ...common, argv: acpProgram(agent.argv), stdin: acpJob(payload, values.prompt) };
    // A shell reads the values from variables; a preset gets them as arguments and needs no second copy.
    if (agent.kind !== 'preset' || preset === undefined) {
      const argv = commandOf(isResuming ? withResume(agent) : agent.argv, values);
      return { ...common, argv, env: { ...env, ...variables(values) } };
    }
    const command = presetCommand(preset, agent, {
      sandbox: payload.sandbox,
      isResuming,
      isRepository: existsSync(join(workspace, '.git')),
      usd: values.usd,
      files: preset.fileFlag === undefined ? [] : claimsFromStart(payload).filter((_, i) => isFileIn(workspace, claims[i]!)),
      env,
    });
    return {
      argv: commandOf(command.argv, values),
      env: { ...command.env, ...env },
      ...(preset.message.length === 0 ? { stdin: values.prompt } : {}),
      sandbox,
      stopSignal: preset.stopSignal,
      journal: preset.journal === undefined ? null : { folder: pathOf(preset.state[0]!, env), pattern: preset.journal },
    };
  };
}

function valuesOf(payload: work.AgentPayload, needs: AgentNeeds, scratch: string): CommandValues {
  const { task, budget } = payload;
  const failure = failureText(payload.failures);
  const review = payload.role === 'reviewer' ? task.text : null;
  return {
    task: review ?? taskText(task),
    files: filesText({ ...task, claims: claimsFromStart(payload) }),
    failure,
    workspace: payload.workspace,
    session: payload.session ?? '',
    prompt:
      review ?? needs.prompt?.(task, failure) ?? promptText(task, failure, payload.continues === true, payload.dependencies),
    scratch,
    usd: budget === null ? '' : (Math.floor(budget / 1e4) / 100).toFixed(2),
  };
}

/** For a spec that a program wrote itself. Options go before the message, which may be a positional argument. */
function withResume({ argv, resume }: work.AgentSpec): string[] {
  const at = argv.findIndex((argument) => argument.includes('{prompt}') || argument.includes('{task}'));
  return argv.toSpliced(at < 0 ? argv.length : at, 0, ...resume);
}

function isFileIn(workspace: string, claim: string): boolean {
  try {
    return !isAbsolute(claim) && !claim.split('/').includes('..') && lstatSync(join(workspace, claim)).isFile();
  } catch {
    return false; // a glob, or a file that the task creates
  }
}

/** A model agent's key goes to stdin and leaves the environment, where every program that it starts could read it. */
function modelInput(
  { agent, budget, repository, sandbox, task }: work.AgentPayload,
  taskPrompt: string,
  { prefix, delta }: Briefing,
  given: Readonly<Record<string, string>>,
): Pick<Launch, 'env' | 'stdin'> {
  const model = modelOf(agent.argv);
  const { [model?.keyFrom ?? '']: key = '', ...env } = given;
  // Node ignores the proxy variables unless it is told otherwise. A proxy cannot reach a model server on this machine.
  const isLocal = /^https?:\/\/(?:localhost|127\.|\[::1\])/.test(model?.baseUrl ?? '');
  const proxy = hasProxy(env) && !isLocal ? { NODE_USE_ENV_PROXY: '1' } : {};
  // What the model wrote runs in a check: only where it cannot write elsewhere.
  const offersCheck = sandbox === 'full';
  const checks = offersCheck ? task.checks : [];
  const prompt = delta === '' ? taskPrompt : `${taskPrompt}\n\n${delta}`;
  // `skein models serve` shares its KV cache by these.
  const headers = {
    'x-skein-client': encodeURIComponent(agent.name),
    ...(task.critical === true ? { 'x-skein-bid': CRITICAL_BID } : {}),
  };
  const job: ModelJob = {
    prompt,
    prefix,
    headers,
    key,
    budget,
    timeoutMs: agent.timeout,
    checks,
    offersCheck,
    project: repository,
  };
  return { env: { ...proxy, ...env }, stdin: JSON.stringify(job) };
}
