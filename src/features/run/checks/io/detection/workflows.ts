/** Extracts the shell commands that a repository's CI runs on a push or pull request, from GitHub Actions and GitLab CI files. */
import { posix } from 'node:path';
import type { work } from '../../../../../core/contracts/index.ts';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import { table, type Table } from '../../../../../shared/workspace/environment/install/files.ts';
import { splitChain, splitUnquoted } from '../../../../../shared/agents/split-words.ts';
import {
  actionServices,
  type CiJob,
  expandVariables,
  gitlabServices,
  resolveExpressions,
  type Variables,
  withVariables,
} from './ci-services.ts';
import { programArgs } from './script.ts';
import { servicesOfSteps, unreadServers } from './server-actions.ts';
import type { Tree } from './tree.ts';

export interface Step {
  readonly file: string;
  /** One line of the step, or one part of an `&&` chain. */
  readonly command: string;
  readonly directory: string;
  /** Why the step cannot run outside CI, regardless of its command. '' if no reason is known. */
  readonly obstacle: string;
  /** Shell assignments that make CI's constant variables the defaults, each followed by a space. */
  readonly variables: string;
  /** Set if its job declares services. */
  readonly job?: CiJob;
  /** The constant variables of such a job, as they are at this step. */
  readonly env: Variables;
  readonly title?: string;
  /** In such a job: true if CI runs the step only for a certain branch, a tag or a schedule, and not for a proposed change. */
  readonly isAfterMerge?: boolean;
  /** True if a later step of its job mentions tests. */
  readonly isBeforeTests?: boolean;
}

export const WORKFLOW: RegExp = /^(?:\.(?:github|gitea|forgejo)\/workflows\/[^/]+|\.gitlab-ci)\.ya?ml/;
const FILES_MAX = 40;
const TEXT_MAX = 256 * 1024;
const VARIANTS_MAX = 32;
const EXTENDS_MAX = 4;
const NESTING_MAX = 8;
const EXPORTS_TO_JOB = /^\s*echo (["']?)(\w+)=(.*)\1 *>> *"?\$\{?GITHUB_ENV\}?"? *$/gm;
const DEPLOYMENT_NAME = /deploy|publish|release/i;
const ON_CHANGE = /^(?:push|pull_request|merge_group|workflow_call)$/;
/** Lines that change the shell's state, so that later lines cannot run on their own. */
const SHELL_STATE = /^(?:export|source|\.|eval|pushd|if|for|while|until|case|function)\s|<<|[{(]$/;
/** A loop that only waits for a service. Skein's services are ready before the first step. */
const WAIT_LOOP = /^[ \t]*(?:until|while) [^\n]*?[;\n]\s*do\s+(?:(?:>&2 )?(?:sleep|echo|printf) [^;\n]*[;\n]\s*)+done;?[ \t]*$/gm;
/** A condition that keeps a step or job away from proposed changes. */
const AFTER_MERGE = /refs\/|github\.ref(?:_name)? *==|event_name *== *'(?:release|schedule|workflow_dispatch)'|^false$/;
/** Actions that only run a linter, mapped to the equivalent command. */
const ACTIONS: Readonly<Record<string, string>> = {
  'golangci/golangci-lint-action': 'golangci-lint run',
  'pre-commit/action': 'pre-commit run --all-files',
};

/** The `services` of skein.yaml, if it has that key. */
type Configured = work.Access['privateServices'];

/** Returns the steps of all CI workflows in the tree. Unreadable files and servers are reported in `notes`. */
export async function workflowSteps(tree: Tree, notes: string[], configured?: Configured): Promise<Step[]> {
  const files = tree.treeFiles.filter((file) => WORKFLOW.test(file) && /\.ya?ml$/.test(file));
  if (files.length > FILES_MAX) notes.push(`${files.length} CI workflows: only the first ${FILES_MAX} are searched for checks`);
  const steps: Step[] = [];
  for (const file of files.slice(0, FILES_MAX)) {
    try {
      const text = (await tree.readFile(file)) ?? '';
      if (text.length > TEXT_MAX) throw new Error(`it is larger than ${TEXT_MAX / 1024} KiB`);
      const workflow = table((await import('yaml')).parse(text, { merge: true, logLevel: 'error' }));
      steps.push(...(file.startsWith('.gitlab') ? gitlabSteps(file, workflow) : actionSteps(file, workflow, notes, configured)));
    } catch (error) {
      notes.push(`${file} was not searched for checks: ${(error as Error).message.split('\n')[0]}`);
    }
  }
  return steps;
}

/**
 * Returns the steps of a GitHub Actions workflow that runs on pushes or pull requests. Deployment workflows and jobs are skipped.
 */
function actionSteps(file: string, workflow: Table, notes: string[], configured: Configured): Step[] {
  const { on } = workflow;
  const events = typeof on === 'string' || Array.isArray(on) ? toStrings(on) : Object.keys(table(on));
  const push = table(table(on).push);
  const onlyTags = push.tags !== undefined && push.branches === undefined;
  if (!events.some((event) => ON_CHANGE.test(event) && !(event === 'push' && onlyTags))) return [];
  if (DEPLOYMENT_NAME.test(posix.basename(file)) && !events.includes('pull_request')) return [];

  return Object.entries(table(workflow.jobs)).flatMap(([id, value]) => {
    const job = table(value);
    if (DEPLOYMENT_NAME.test(id) || job.environment !== undefined) return [];

    const unread = configured === undefined ? unreadServers(job).join(', ') : '';
    if (unread !== '') {
      notes.push(`CI's job ${id} starts ${unread} in a step that Skein does not run: add "services: [${unread}]" to skein.yaml`);
    }

    const resolve = (text: string, env: Variables): string => resolveExpressions(text, job, env);
    let jobEnv = withVariables(withVariables({}, workflow.env, resolve), job.env, resolve);
    const started = configured?.length === 0 ? {} : servicesOfSteps(job);
    const services = actionServices({ ...job, services: { ...started, ...table(job.services) } }, jobEnv);
    const withServices = services.length === 0 ? undefined : { name: id, services };

    const steps = (Array.isArray(job.steps) ? job.steps : []).map(table).flatMap((step) => {
      const script = typeof step.run === 'string' ? step.run : ACTIONS[toStrings(step.uses)[0]?.split('@')[0] ?? ''];
      if (typeof script !== 'string') return [];
      const run = { ...table(table(workflow.defaults).run), ...table(table(job.defaults).run), ...step };
      const obstacle = firstObstacle({
        'needs secrets': /\bsecrets\.|github\.token/.test(JSON.stringify([script, step.env, job.env])),
        'may fail in CI': step['continue-on-error'] === true || job['continue-on-error'] === true,
        'runs on another system': /^(?:windows|macos)/i.test(toStrings(job['runs-on']).join()),
        'runs only under a condition': toStrings(step.if).some((condition) =>
          /matrix\.|runner\.os|failure\(|refs\//.test(condition),
        ),
        "depends on CI's shell or variables": !/^(?:ba)?sh\b/.test(toStrings(run.shell)[0] ?? 'sh'),
      });

      const directory = (toStrings(run['working-directory'])[0] ?? '').replace(/^\$\{\{\s*github\.workspace\s*\}\}/, '.');
      const start = { file, directory, obstacle, variables: assignments(workflow.env, job.env, step.env) };
      const scripts = expandMatrix(script, table(table(job.strategy).matrix));
      if (withServices === undefined) return scripts.flatMap((text) => splitSteps(text, { ...start, env: {} }));

      const env = withVariables(jobEnv, step.env, resolve);
      const exported = [...resolve(script, env).matchAll(EXPORTS_TO_JOB)].map(([, , name, text]) => [name, text]);
      jobEnv = withVariables(jobEnv, Object.fromEntries(exported), (text) => expandVariables(text, env));
      const title = toStrings(step.name).join();
      const isAfterMerge = [job.if, step.if].some((condition) => isAfterMergeOnly(String(condition)));
      return scripts.flatMap((text) =>
        splitSteps(resolve(text, env).replaceAll(EXPORTS_TO_JOB, ''), { ...start, job: withServices, env, title, isAfterMerge }),
      );
    });
    return markOrder(steps);
  });
}

function isAfterMergeOnly(condition: string): boolean {
  return AFTER_MERGE.test(condition) && !/pull_request|!=|!\s*\w+\(/.test(condition);
}

function gitlabSteps(file: string, workflow: Table): Step[] {
  return Object.entries(workflow).flatMap(([id, value]) => {
    const own = table(value);
    const inherited = withParents(workflow, own);
    const env = withVariables(withVariables({}, workflow.variables, expandVariables), inherited.variables, expandVariables);
    const services = gitlabServices(inherited.services ?? table(workflow.default).services ?? workflow.services, env);
    const job = services.length === 0 ? own : inherited;
    if (id.startsWith('.') || DEPLOYMENT_NAME.test(`${id} ${toStrings(job.stage).join()}`) || job.environment !== undefined) {
      return [];
    }

    const obstacle = firstObstacle({
      'needs secrets': job.secrets !== undefined || job.id_tokens !== undefined,
      'may fail in CI': job.allow_failure === true,
      'runs only under a condition': job.when === 'manual',
    });
    const before = job.before_script ?? table(workflow.default).before_script ?? workflow.before_script;
    const start = { file, directory: '', obstacle, variables: assignments(workflow.variables, job.variables) };
    if (services.length === 0) {
      // `script` continues in the shell of `before_script`, and so in its directory.
      const moves = toStrings(before)
        .flatMap((text) => splitUnquoted(text, /\n|&&/g))
        .filter((command) => /^\s*cd\s/.test(command));
      return markOrder(splitSteps([...moves, ...toStrings(job.script)].join('\n'), { ...start, env: {} }));
    }

    // Keys such as `variables` stand beside the jobs.
    if (job.script === undefined) return [];
    const lines = withReferences(workflow, [before, job.script]);
    const isAfterMerge = isForBranchesOnly(job);
    return markOrder(splitSteps(lines.join('\n'), { ...start, job: { name: id, services }, env, title: id, isAfterMerge }));
  });
}

/** Whether `only` or `rules` limit a GitLab job to certain branches, tags or schedules, or to a start by hand. */
function isForBranchesOnly({ only, rules }: Table): boolean {
  const refs = toStrings(table(only).refs ?? only);
  if (refs.length > 0) return !refs.some((ref) => /^(?:branches|merge_requests|pushes|external_pull_requests)$/.test(ref));
  const starts = [rules ?? []]
    .flat(2)
    .map(table)
    .filter(({ when }) => when !== 'never');
  const isLimited = ({ if: condition, when }: Table): boolean =>
    when === 'manual' ||
    (/CI_COMMIT_TAG|CI_COMMIT_(?:BRANCH|REF_\w+) *=[=~]|schedule/.test(String(condition)) &&
      !/merge_request|!=/i.test(String(condition)));
  return starts.length > 0 && starts.every(isLimited);
}

/** Returns the lines of a GitLab script. `!reference [.setup, script]` is parsed as a plain list, and stands for that key's lines. */
function withReferences(workflow: Table, script: unknown, depth = 0): string[] {
  if (!Array.isArray(script) || depth > NESTING_MAX) return typeof script === 'string' ? [script] : [];
  const [name, key, ...rest] = script as unknown[];
  const isReference = typeof name === 'string' && typeof key === 'string' && rest.length === 0 && /^\w*script$/.test(key);
  if (isReference) return withReferences(workflow, table(workflow[name])[key], depth + 1);
  return script.flatMap((entry) => withReferences(workflow, entry, depth + 1));
}

/** Returns a GitLab job with the keys of those that it `extends`. Their variables are merged. */
function withParents(workflow: Table, job: Table, depth = 0): Table {
  const parents =
    depth < EXTENDS_MAX ? toStrings(job.extends).map((name) => withParents(workflow, table(workflow[name]), depth + 1)) : [];
  const layers = [...parents, job];
  const merge = (tables: readonly Table[]): Table => Object.fromEntries(tables.flatMap((layer) => Object.entries(layer)));
  return { ...merge(layers), variables: merge(layers.map(({ variables }) => table(variables))) };
}

export function markOrder(job: readonly Step[]): Step[] {
  const lastTests = job.findLastIndex(({ command }) =>
    /\b(?:py|vi)?test|\b(?:jest|mocha|ava|unittest|make check)\b/.test(command),
  );
  return job.map((step, at) => ({ ...step, isBeforeTests: step.isBeforeTests === true || at < lastTests }));
}

function assignments(...scopes: unknown[]): string {
  return [...new Map(scopes.flatMap((scope) => Object.entries(table(scope))))]
    .filter(([name, value]) => /^[A-Z_]\w*$/i.test(name) && !/[${}\\]|^null$/.test(JSON.stringify(value)))
    .map(([name, value]) => `${name}=\${${name}-${shellWord(String(value))}} `)
    .join('');
}

/**
 * Expands a script such as `npm run ${{ matrix.task }}` once per value of the matrix variable. That happens only if the
 * variable's name suggests that it selects a task. An option such as `--python ${{ ... }}` is dropped, since the user's Python
 * version is used.
 */
function expandMatrix(script: string, matrix: Table): string[] {
  const text = script.replaceAll(/ (?:--python|-p)[ =]\$\{\{[^}]*\}\}/g, '');
  const [expression, key] = /\$\{\{\s*matrix\.([\w-]+)\s*\}\}/.exec(text) ?? [];
  if (expression === undefined || !/task|script|command|cmd|check|target|tox/i.test(key!)) return [text];
  const included = Array.isArray(matrix.include) ? matrix.include.map((row) => table(row)[key!]) : [];
  const values = [...new Set(toStrings([matrix[key!], included]))];
  if (values.length === 0 || values.length > VARIANTS_MAX) return [text];
  return values.map((value) => text.replaceAll(expression, () => value));
}

/**
 * Splits a step's script into single commands, following `cd`. Once a command changes the shell's state or leaves the repository,
 * it and all later commands get an `obstacle`.
 */
function splitSteps(script: string, start: Omit<Step, 'command'>): Step[] {
  let { directory, obstacle, env } = start;
  const steps: Step[] = [];
  const joined = script.replaceAll(/\\\r?\n\s*/g, '');
  const lines = (start.job === undefined ? joined : joined.replaceAll(WAIT_LOOP, '')).split('\n');
  for (const line of lines.map((each) => splitUnquoted(each, /(?:^|\s)#/g)[0]!.trim())) {
    if (line === '') continue;
    for (const command of splitChain(line) ?? [line]) {
      // In a job with services, a constant that a step exports becomes a variable, and a check activates its own environment.
      const [, name, , value] = /^(?:export )?([A-Z_]\w*)=(["']?)((?:(?!\2)[^`]|[^\s"'`])*)\2$/i.exec(command) ?? [];
      if (start.job !== undefined && (name !== undefined || /^(?:source|\.) \S*\/activate$/.test(command))) {
        if (name !== undefined) env = withVariables(env, { [name]: value }, expandVariables);
        continue;
      }

      const cdTarget = /^cd\s+(["']?)(\S+)\1$/.exec(command)?.[2];
      if (cdTarget !== undefined) directory = cdTarget.startsWith('/') ? cdTarget : posix.join(directory, cdTarget);
      const normalized = posix.normalize(directory).replace(/\/$/, '').replace(/^\.$/, '');
      const setsVariable = /^\w+=/.test(command) && (splitChain(command) === null || programArgs(command).length === 0);
      if (setsVariable || SHELL_STATE.test(command) || /^\.\.|^\/|[$~"']/.test(normalized)) {
        obstacle ||= "depends on CI's shell or variables";
      }
      if (cdTarget === undefined) steps.push({ ...start, command, directory: normalized, obstacle, env });
    }
  }
  return steps;
}

const firstObstacle = (facts: Readonly<Record<string, boolean>>): string => Object.keys(facts).find((key) => facts[key]) ?? '';
const toStrings = (value: unknown): string[] => [value].flat(3).filter((each) => typeof each === 'string');
