/** Sorts the steps of a CI job with services: which run tests, which lint or build, and which prepare the tests. */
import { posix } from 'node:path';
import { asBuild } from './ci-builds.ts';
import { isLoopback } from './ci-services.ts';
import { isLinter, NEEDS_NETWORK, purposeFromName, recipes, TEST_RUNNER, withoutLauncher } from './further-checks.ts';
import type { Package } from './packages.ts';
import { classifyCommand, expandScript, programArgs, QUERIES_REGISTRY } from './script.ts';
import type { Tree } from './tree.ts';
import type { Step } from './workflows.ts';

export interface JobStep extends Step {
  /** `none` is a step without effect here, such as an install or a wait. */
  readonly role: 'tests' | 'static' | 'preparation' | 'none';
  /** The package script that it calls, with any arguments. */
  readonly script?: { readonly pkg: Package; readonly name: string };
  /** Its command, and the text of what that calls. */
  readonly text: string;
}

const SCRIPT_CALL = /^(?:(?:npm|pnpm|yarn|bun) (?:run(?:-script)? )?|node --run )(?:-s |--silent |--if-present )?([\w:./-]+)/;
const INSTALLS =
  /^(?:sudo|apt(?:-get)?|apk|brew|corepack|nvm|pipx|pre-commit install|asdf|mise|virtualenv|yarn(?: -.*)?$|(?:npm|pnpm|yarn|bun) (?:ci|i|install|add|config|cache|store|rebuild)\b|(?:python[\d.]* -m )?(?:pip3?|venv|ensurepip)\b|(?:uv|poetry|pdm|pipenv|bundle|composer|gem|mix|cargo|go|playwright) (?:install|sync|venv|config|env|lock|self|python|pip|tool|export|update|mod|get|fetch|deps\S*|local\S*)\b)/;
const HAS_NO_EFFECT =
  /^(?:echo|printf|cat|ls|pwd|env|printenv|which|set|sleep|true|:|git|pg_isready|dockerize|\S*wait[-_](?:for|on)\S*)(?: [^>|]*)?$| (?:--version|-V|version|ping)$/;
const DEPLOYS =
  /\b(?:vercel|netlify|heroku|fly(?:ctl)?|wrangler|serverless|sls|cdk|pulumi|railway|kamal|cap|ansible\S*|supabase link|dpl|fab|mina|firebase|az|doctl|eb|sentry-cli|lftp|sftp|sshpass)\b/;
/** Prisma's name for applying migrations. */
const MIGRATE_DEPLOY = /\b(?:migrat\w+|db|prisma)[ :_-]deploy\b/g;
const LIVE_SYSTEM =
  /(?<![a-z])(?:prod|production|staging)(?![a-z])|(?:^|[\s/])(?:deploy|publish|release)[_-]\w+\.\w+|_(?:deploy|publish|release)\.\w+/i;
const DATABASE_HOST = /\b(?:postg|mysql|mariadb|redis|mongodb)[\w+]*:\/\/(?:[^\s/@]*@)?([\w.-]+\.[\w-]+)(?![^\s/]*@)/g;
const ALWAYS_SET = /^(?:PWD|HOME|PATH|USER|TMPDIR|PGHOST|PGPORT)$/;
const NODE_TOOLS = /\b(?:npm|npx|pnpm|yarn|bun|node|tsx|jest|vitest|mocha|ava|playwright|cypress|turbo|nx)\b/;
export const BROWSER: RegExp = /playwright|cypress|puppeteer|selenium|wdio|testcafe|nightwatch/i;

export async function sortStep(given: Step, packages: readonly Package[], tree: Tree): Promise<JobStep> {
  // `uv run manage.py` runs a Python file, which is not on the PATH.
  const step = { ...given, command: withoutLauncher(given.command).replace(/^(?=[\w-]+\.py(?: |$))/, 'python ') };
  const line = programArgs(step.command).join(' ') || step.command;
  const pkg = packages.find(({ directory }) => directory === step.directory);
  const name = SCRIPT_CALL.exec(line)?.[1] ?? '';
  const script = pkg !== undefined && Object.hasOwn(pkg.scripts, name) ? { pkg, name } : undefined;
  if (script === undefined && (INSTALLS.test(line) || HAS_NO_EFFECT.test(step.command))) {
    return { ...step, role: 'none', text: '' };
  }

  const called = script === undefined ? await calledFile(step, tree) : { name, text: scriptText(script.pkg, name) };
  const parts = script === undefined ? [] : expandScript(name, script.pkg.scripts, step.directory).parts;
  const commands = script === undefined ? [line] : parts.map(({ command }) => programArgs(command).join(' '));
  const purpose = called === null ? null : purposeFromName(called.name);
  const text = `${step.command}\n${called?.text ?? ''}`;
  const sorted = { ...step, text, ...(script && { script }) };

  const runsTests = (command: string): boolean =>
    classifyCommand(command, '') === 'tests' ||
    TEST_RUNNER.test(command) ||
    /\bmanage\.py test\b|\b(?:rails|rake|artisan) test\b/.test(command);
  const isPreparing =
    /migrat|seed|\bdb\b|schema/i.test(called?.name ?? '') &&
    !commands.some((command) => classifyCommand(command, '') === 'tests');
  if (!isPreparing && (commands.some(runsTests) || (purpose === 'tests' && !(parts.length > 0 && commands.every(isLinter))))) {
    const obstacle = step.obstacle || whyNotRun(sorted) || (BROWSER.test(text) ? 'may need a browser or a service' : '');
    return { ...sorted, role: 'tests', obstacle };
  }

  const isStatic =
    (commands.length > 0 && commands.every((command) => isLinter(command) || classifyCommand(command, '') === 'findings')) ||
    line.startsWith('pre-commit run') ||
    (!isPreparing && purpose !== null) ||
    (await asBuild(step, tree)).length > 0;
  return isStatic
    ? { ...sorted, role: 'static' }
    : { ...sorted, role: 'preparation', obstacle: step.obstacle || whyNotRun(sorted) || whyNotPreparing(sorted) };
}

/** Whether a step or check runs JavaScript's tools. Undefined for a Makefile or script that may run both those and others. */
export function usesNode({ command, text, script }: Pick<JobStep, 'command' | 'text' | 'script'>): boolean | undefined {
  if (script !== undefined || NODE_TOOLS.test(command)) return true;
  return NODE_TOOLS.test(text) || /^make\b|^just\b/.test(command) ? undefined : false;
}

/** Skein does not know what such a step does, so it runs only if nothing suggests that it acts outside the job. */
function whyNotPreparing({ command, title = '', env, job }: Step): string {
  if (LIVE_SYSTEM.test(`${title}\n${programArgs(command).join(' ')}`)) return 'deploys';

  const hosts = [command, ...Object.values(env)].flatMap((value) => [...value.matchAll(DATABASE_HOST)].map(([, host]) => host!));
  const aliases = job?.services.flatMap((service) => service.aliases) ?? [];
  if (hosts.some((host) => !isLoopback(host) && !aliases.includes(host))) return 'needs the network';

  // GitLab's secrets are variables that the file does not define.
  const names = [...command.replaceAll(/'[^']*'/g, '').matchAll(/\$\{?([A-Za-z_]\w*)\b(?!:?-)/g)].map(([, name]) => name!);
  const isUnknown = (name: string): boolean => !Object.hasOwn(env, name) && !ALWAYS_SET.test(name);
  return names.some(isUnknown) ? "depends on CI's shell or variables" : '';
}

function whyNotRun({ command, text, title = '' }: Step & Pick<JobStep, 'text'>): string {
  const plain = text.replaceAll(MIGRATE_DEPLOY, '').replaceAll(/^\s*#.*/gm, '');
  if (/deploy|publish|release/i.test(title) && !/migrat/i.test(title)) return 'deploys';
  if (DEPLOYS.test(plain)) return 'deploys';
  if (NEEDS_NETWORK.test(plain) || QUERIES_REGISTRY.test(plain)) return 'needs the network';
  if (command.includes('${{')) return "depends on CI's shell or variables";
  return /&\s*$|^nohup /.test(command) ? 'runs in the background' : '';
}

/** A script with its hooks and the scripts that it names, at any depth. */
function scriptText({ scripts }: Package, name: string): string {
  const names = new Set([name]);
  for (const next of names) {
    const words = [`pre${next}`, `post${next}`, ...(scripts[next] ?? '').split(/[\s"';&|]+/)];
    for (const word of words) if (Object.hasOwn(scripts, word)) names.add(word);
  }
  return [...names].map((next) => scripts[next]).join('\n');
}

/** The shell script or Makefile target that the step calls. */
async function calledFile({ command, directory }: Step, tree: Tree): Promise<{ name: string; text: string } | null> {
  const [first = '', second = ''] = programArgs(command);
  if (first === 'make') {
    return { name: second, text: recipes((await tree.readFile(posix.join(directory, 'Makefile'))) ?? '', second) };
  }
  const file = /^(?:ba)?sh$/.test(first) ? second : first.includes('/') ? first : '';
  const text = file === '' || /\.(?:py|[cm]?js|rb|php)$/.test(file) ? null : await tree.readFile(posix.join(directory, file));
  return text === null ? null : { name: posix.basename(file), text };
}
