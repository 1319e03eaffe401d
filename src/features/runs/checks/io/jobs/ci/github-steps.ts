/**
 * Translates the steps of a GitHub Actions job. Local composite actions are expanded, and every
 * other action is accounted for.
 */
import { posix } from 'node:path';
import type { work } from '../../../../contracts/index.ts';
import { truncate } from '../../../../../../core/kernel/truncate.ts';
import { table, type Table } from '../../../../workspace/io/environment/install/files.ts';
import type { Tree } from '../../detection/tree.ts';
import type { DeclaredService } from '../addresses.ts';
import { interpolate, mayHold, resolve, UNKNOWN } from './expressions.ts';
import { readYaml } from './read-yaml.ts';
import { serverOfAction, serverOfScript, systemServers } from './server-actions.ts';
import {
  asList,
  asText,
  isVariable,
  MAY_FAIL,
  type Omission,
  scriptStep,
  stepName,
  type Variables,
  WORKSPACE,
} from './translation.ts';

/** Actions that only run a program, each with the script that it amounts to. */
const COMMANDS: Readonly<Record<string, (inputs: Variables) => string | undefined>> = {
  'golangci/golangci-lint-action': ({ args = '' }) => `golangci-lint run ${args}`,
  'pre-commit/action': ({ extra_args = '--all-files' }) => `pre-commit run ${extra_args}`,
  'j178/prek-action': (inputs) => `prek run ${inputs['extra-args'] ?? '--all-files'}`,
  'astral-sh/ruff-action': ({ args = 'check', src = '' }) => `ruff ${args} ${src}`,
  'psf/black': ({ options = '--check --diff', src = '.' }) => `black ${options} ${src}`,
  'actions-rs/cargo': ({ command, args = '' }) => `cargo ${command} ${args}`,
  'gradle/gradle-build-action': (inputs) => inputs.arguments && `./gradlew ${inputs.arguments}`,
  'nick-fields/retry': ({ command }) => command,
  'nick-invision/retry': ({ command }) => command,
};
/**
 * Actions that give CI's machine the code, tools, packages or caches. A checkout has those already.
 */
const SETS_UP =
  /\/checkout$|setup|install|toolchain|cache|[/-]mise-action|harden-runner|github-actions-poetry/;
/**
 * Actions that send results elsewhere or only read the pull request, so that no test can depend on
 * them.
 */
const REPORTS =
  /upload|download-artifact|codecov|coveralls|codeql|report|comment|paths-filter|changed-files|lint|^docker\//;
const STARTS_SERVER =
  /postgres|mysql|mariadb|redis|valkey|mongo|elasticsearch|opensearch|rabbitmq|kafka|sqlserver/;
const SERVER_REMEDY = 'starts a server: list that under services: in skein.yaml';
const NESTING_MAX = 10;
const STEPS_MAX = 250;

export class StepList {
  readonly steps: work.JobStep[] = [];
  readonly omitted: Omission[] = [];
  readonly servers: DeclaredService[] = [];
  downloadsFiles = false;
  readonly #tree: Tree;
  readonly #defaults: Table;
  /** The variables that steps so far have written to `$GITHUB_ENV`. */
  readonly #exported: Record<string, string> = {};
  /** Where CI checks the repository out, below its workspace. */
  #checkoutPath = '';
  readonly #otherCheckouts: string[] = [];

  constructor(tree: Tree, defaults: Table) {
    this.#tree = tree;
    this.#defaults = defaults;
  }

  /**
   * `inherited` has the variables of the steps that call these as a composite action, and `callers`
   * those actions.
   */
  async add(
    steps: unknown,
    outer: Table,
    inherited: Variables = {},
    callers: readonly string[] = [],
  ): Promise<void> {
    const results: Record<string, Table> = {};
    const scripts = new Set<string>();
    for (const step of asList(steps).map(table)) {
      if (this.steps.length >= STEPS_MAX) throw new Error(`a job has more than ${STEPS_MAX} steps`);
      const before = {
        ...outer,
        steps: results,
        env: { ...table(outer.env), ...this.#exported, ...inherited },
      };
      const env = { ...inherited, ...readVariables(step.env, before) };
      const contexts = { ...before, env: { ...before.env, ...env } };
      const inputs = readInputs(step.with, contexts);
      const [action = ''] = (asText(step.uses) ?? '').split('@');
      const command = Object.hasOwn(COMMANDS, action) ? COMMANDS[action]?.(inputs) : undefined;
      const script = asText(step.run) ?? command;

      const id = asText(step.id) ?? '';
      // A later step may fail the job for this one's failure.
      const isExamined = JSON.stringify(steps).includes(`steps.${id}.outcome`);
      const settings = {
        ...inputs,
        ...step,
        'continue-on-error': !isExamined && resolve(step['continue-on-error'], contexts),
      };
      let own: work.JobStep | null = null;
      if (script !== undefined) {
        own = scriptStep({ ...this.#script(script, settings, contexts, scripts, callers), env });
      }

      const isRun = mayHold(step.if, contexts);
      if (!isRun) {
        const name = own === null ? action : stepName(own);
        const isSetup = own === null && SETS_UP.test(action);
        this.omitted.push({ name, reason: isSetup ? null : conditionReason(step.if) });
      } else if (own !== null) {
        this.#addScript(step['working-directory'] === undefined ? this.#afterCd(own) : own);
      } else if (action.startsWith('./')) {
        await this.#addComposite(action, inputs, contexts, env, callers);
      } else {
        this.#addAction(action, inputs);
      }

      const outcome = isRun ? 'success' : 'skipped';
      results[id] = { outcome, conclusion: outcome, outputs: UNKNOWN };
      if (own !== null) scripts.add(id);
      if (script?.includes('GITHUB_ENV')) {
        for (const [, variable = ''] of script.matchAll(/(\w+)(?:=|<<)/g)) {
          this.#exported[variable] = UNKNOWN;
        }
      }
    }
  }

  #script(
    script: string,
    step: Table,
    contexts: Table,
    scripts: ReadonlySet<string>,
    callers: readonly string[],
  ): work.JobStep {
    // A composite action does not inherit the job's defaults.
    const settings = callers.length === 0 ? { ...this.#defaults, ...step } : step;
    let skip = step['continue-on-error'] === true ? MAY_FAIL : undefined;
    const fill = (value: string): string =>
      interpolate(value, contexts, (expression) => {
        const text = readAtRunTime(expression, scripts);
        if (text === undefined) skip ??= `uses ${truncate(expression, 80)}, which only CI knows`;
        return text ?? `\${{ ${expression} }}`;
      });

    // The path of the checkout may contain an unknown value, which the directory then repeats.
    const place = asText(settings['working-directory']) ?? '';
    let directory = this.#inRepository(interpolate(place, contexts));
    if (directory.includes(UNKNOWN)) directory = fill(place).replaceAll(UNKNOWN, '$UNKNOWN');

    const result: work.JobStep = { run: fill(script), directory };
    if (result.run.includes(UNKNOWN)) skip ??= 'uses an input that only CI knows';
    if (step.name !== undefined) {
      result.name = interpolate(asText(step.name) ?? '', contexts, () => '…');
    }
    if (settings.shell !== undefined) {
      result.shell = fill(asText(settings.shell) ?? '').replaceAll(UNKNOWN, 'bash');
    }
    const minutes = Number(resolve(settings['timeout-minutes'], contexts));
    if (minutes > 0) result.minutes = minutes;
    if (skip !== undefined) result.skip = skip;
    return result;
  }

  /** A script may start by entering the directory of the checkout. */
  #afterCd({ directory: entered = '', ...step }: work.JobStep): work.JobStep {
    const isFromWorkspace = this.#defaults['working-directory'] === undefined && entered !== '';
    const directory = isFromWorkspace ? this.#inRepository(entered) : entered;
    return directory === '' ? step : { ...step, directory };
  }

  #addScript(step: work.JobStep): void {
    if (this.#otherCheckouts.some((path) => `${step.directory}/`.startsWith(`${path}/`))) {
      const reason = 'runs in a checkout of another repository or commit';
      this.omitted.push({ name: stepName(step), reason });
      return;
    }

    const container = serverOfScript(step.run);
    const { servers, rest } =
      container === undefined ? systemServers(step.run) : { servers: [container], rest: ':' };
    this.servers.push(...servers);
    if (rest === ':') this.omitted.push({ name: stepName(step), reason: null });
    else this.steps.push({ ...step, run: rest });
  }

  async #addComposite(
    uses: string,
    given: Variables,
    contexts: Table,
    env: Variables,
    callers: readonly string[],
  ): Promise<void> {
    const directory = this.#inRepository(uses);
    const yml = posix.join(directory, 'action.yml');
    const yaml = posix.join(directory, 'action.yaml');
    const file = [yml, yaml].find((path) => this.#tree.treeFiles.includes(path)) ?? yml;
    const read = await readYaml(this.#tree, file);
    const action = typeof read === 'string' ? {} : read.content;
    const runs = table(action.runs);
    if (runs.using !== 'composite' || callers.includes(uses) || callers.length >= NESTING_MAX) {
      this.steps.push({
        run: '',
        name: truncate(uses, 200),
        skip: typeof read === 'string' ? read : 'an action',
      });
      return;
    }

    const defaults = Object.entries(defaultInputs(action.inputs, contexts)).map(([name, value]) => [
      name,
      asText(value) ?? '',
    ]);
    const inputs = { ...Object.fromEntries(defaults), ...given };
    const path = posix.join(WORKSPACE, directory);
    const github = { ...table(contexts.github), action_path: path };
    const usesPath = JSON.stringify(runs.steps ?? []).includes('GITHUB_ACTION_PATH');
    const variables = usesPath ? { ...env, GITHUB_ACTION_PATH: path } : env;
    await this.add(runs.steps, { ...contexts, github, inputs }, variables, [...callers, uses]);
  }

  #addAction(uses: string, inputs: Variables): void {
    const name = truncate(uses, 200) || 'a step without run or uses';
    const action = uses.toLowerCase();
    const server = serverOfAction(action, inputs);
    if (server !== undefined) this.servers.push(server);
    if (action.includes('download-artifact')) this.downloadsFiles = true;

    const isCheckout = action.endsWith('/checkout');
    const { repository = UNKNOWN, ref = 'HEAD', path = '' } = inputs;
    const isOtherCommit = path !== '' && !/^(?:HEAD|change)$/.test(ref);
    const isOtherCode = isCheckout && (repository !== UNKNOWN || isOtherCommit);
    if (isCheckout && !isOtherCode) this.#checkoutPath = path.replace(WORKSPACE, '.');
    if (isOtherCode && path !== '') this.#otherCheckouts.push(posix.normalize(path));

    if (isOtherCode) {
      this.steps.push({ run: '', name, skip: 'checks out another repository or commit' });
    } else if (server === undefined && STARTS_SERVER.test(action)) {
      this.steps.push({ run: '', name, skip: SERVER_REMEDY });
    } else if (server !== undefined || SETS_UP.test(action)) {
      this.omitted.push({ name, reason: null });
    } else if (REPORTS.test(action)) {
      this.omitted.push({ name, reason: 'an action' });
    } else {
      this.steps.push({ run: '', name, skip: 'an action' });
    }
  }

  #inRepository(path: string): string {
    const relative = posix.normalize(path.replace(WORKSPACE, '.'));
    const prefix = posix.join('/', this.#checkoutPath, '/').slice(1);
    return `${relative}/`.startsWith(prefix) ? relative.slice(prefix.length) : relative;
  }
}

export function conditionReason(condition: unknown): string {
  const text = String(condition).replaceAll(/\$\{\{|\}\}/g, '');
  return `only if ${truncate(text.replaceAll(/\s+/g, ' ').trim(), 100)}`;
}

/**
 * Reads an `env` mapping. A variable that is a secret, or whose value only CI knows, stays unset.
 */
export function readVariables(mapping: unknown, contexts: Table): Variables {
  const given = table(typeof mapping === 'string' ? resolve(mapping, contexts) : mapping);
  const isSet = ([name, value]: readonly [string, string]): boolean =>
    isVariable(name, value) && (value !== '' || given[name] === '');
  return Object.fromEntries(Object.entries(readInputs(given, contexts)).filter(isSet));
}

export function defaultInputs(declared: unknown, contexts: Table): Table {
  return Object.fromEntries(
    Object.entries(table(declared)).map(([name, input]) => [
      name,
      resolve(table(input).default, contexts),
    ]),
  );
}

function readInputs(mapping: unknown, contexts: Table): Variables {
  return Object.fromEntries(
    Object.entries(table(mapping)).map(([name, value]) => [
      name,
      interpolate(asText(value) ?? '', contexts),
    ]),
  );
}

/** Returns shell text for a value that an earlier one of the `scripts` computes. */
function readAtRunTime(expression: string, scripts: ReadonlySet<string>): string | undefined {
  const [, variable] = /^env\.(\w+)$/.exec(expression) ?? [];
  if (variable !== undefined) return `\${${variable}}`;
  const [, id = '', output] = /^steps\.([\w-]+)\.outputs\.([\w-]+)$/.exec(expression) ?? [];
  if (output === undefined || !scripts.has(id)) return undefined;
  return `$(sed -n s/^${output}=//p "$GITHUB_OUTPUT" | tail -n 1)`;
}
