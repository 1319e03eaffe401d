/**
 * Writes the shell code around a step: CI's variables and shell, the files through which steps pass
 * on variables, and no installs.
 */
import { mkdir, mkdtemp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { singleQuoted as quoted } from '../../../../../core/kernel/shell-quote.ts';
import { verdictKey } from '../verdict-cache.ts';
import { TEMP, WORKSPACE } from './ci/translation.ts';
import { skipInstalls } from './installs.ts';

export interface StepScript {
  /** Sets the variables. It comes before the hooks of test runners, which extend some of them. */
  readonly variables: string;
  readonly command: string;
}

/**
 * A tool that would wait for the network fails at once instead. A daemon or a build cache would
 * replace a run of the tests.
 */
const DEFAULTS = `export CI=true RUNNER_OS=${process.platform === 'darwin' ? 'macOS' : 'Linux'} npm_config_offline=true UV_OFFLINE=1 PIP_NO_INDEX=1
export MAVEN_ARGS="--offline $MAVEN_ARGS" GRADLE_OPTS="-Dorg.gradle.daemon=false -Dorg.gradle.caching=false $GRADLE_OPTS"
${process.platform === 'linux' ? 'unset PORT' : ''}`;

/** Lines are `NAME=value`, or `NAME<<END` with the value in the lines up to `END`. */
const READ_EXPORTS = `while IFS= read -r skein_line; do
  case \${skein_line%%=*} in
    *'<<'*)
      skein_value= skein_gap=
      while IFS= read -r skein_part && [ "$skein_part" != "\${skein_line#*<<}" ]; do skein_value=$skein_value$skein_gap$skein_part skein_gap='
'; done
      command export "\${skein_line%%<<*}=$skein_value" ;;
    ?*) command export "$skein_line" ;;
  esac
done <"$GITHUB_ENV"
while IFS= read -r skein_line; do PATH=$skein_line:$PATH; done <"$GITHUB_PATH"`;

/** These lead to the checkout's own tools and code, so CI's value is added to them. */
const SEARCH_PATHS = new Set(['PATH', 'PYTHONPATH']);

/**
 * CI moves these caches into its checkout to save them. There they would be empty, because no
 * install runs.
 */
const CACHES = new Set([
  'BUNDLE_PATH',
  'CARGO_HOME',
  'RUSTUP_HOME',
  'GOMODCACHE',
  'GRADLE_USER_HOME',
  'COREPACK_HOME',
  'PLAYWRIGHT_BROWSERS_PATH',
]);
const MAVEN_CACHE = /-Dmaven\.repo\.local=\S+/g;
/** Go's modules are below GOPATH, unless this says otherwise. */
const KEEP_GO_MODULES = 'export GOMODCACHE="$(go env GOMODCACHE 2>/dev/null)"';

/**
 * `passEnv` names the variables whose values the user has given. They take precedence over CI's.
 */
export async function stepScript(
  { command, job }: work.CheckSpec,
  step: work.CheckStep,
  { directory, temp }: { readonly directory: string; readonly temp: string },
  passEnv: readonly string[],
): Promise<StepScript> {
  await mkdir(temp, { recursive: true });
  const scratch = await mkdtemp(join(temp, 'step-'));
  const shared = join(temp, `job-${verdictKey([step.job]).slice(0, 8)}`);
  const withPaths = (text: string): string =>
    text
      .replaceAll(MAVEN_CACHE, '')
      .replaceAll(WORKSPACE, directory)
      .replaceAll(TEMP, join(shared, 'temp'));
  const exports = (env: Readonly<Record<string, string>> = {}): string[] =>
    Object.entries(env).flatMap(([name, value]) =>
      passEnv.includes(name) || CACHES.has(name)
        ? []
        : `export ${name}=${quoted(withPaths(value))}${SEARCH_PATHS.has(name) ? `"\${${name}:+:$${name}}"` : ''}`,
    );

  const files = ['ENV', 'PATH', 'OUTPUT', 'STEP_SUMMARY'].map((name) => `GITHUB_${name}`);
  const variables = [
    DEFAULTS,
    ...((job?.env.GOPATH ?? step.env?.GOPATH) === undefined ? [] : [KEEP_GO_MODULES]),
    ...exports({ GITHUB_WORKSPACE: WORKSPACE, CI_PROJECT_DIR: WORKSPACE, RUNNER_TEMP: TEMP }),
    ...exports(Object.fromEntries(files.map((name) => [name, join(shared, name)]))),
    `mkdir -p "$RUNNER_TEMP" && touch ${files.map((name) => `"$${name}"`).join(' ')}`,
    ...exports(job?.env),
    READ_EXPORTS,
    ...exports(step.env),
    '',
  ];

  const file = quoted(join(scratch, 'script'));
  const failure = quoted(join(scratch, 'failure'));
  const script =
    (step.shell.startsWith('bash ') ? continueAfterTests(failure) : '') + withPaths(command);
  await writeFile(
    join(scratch, 'installs.sh'),
    await skipInstalls(scratch, command, { ...job?.env, ...step.env }),
  );
  // A shell's errors then start with its own name, and not with that of a temporary file.
  const isShell = /^(?:ba)?sh .*\{0\}$/.test(step.shell);
  const lines = [
    `. ${quoted(join(scratch, 'installs.sh'))}`,
    ...(isShell ? [] : [`printf '%s\\n' ${quoted(script)} >${file}`]),
    step.shell.replace(/'?\{0\}'?/, () => (isShell ? `-c ${quoted(script)}` : file)),
    `skein_code=$?; [ ! -e ${failure} ] || read -r skein_code <${failure}; exit "$skein_code"`,
  ];
  return { variables: variables.join('\n'), command: lines.join('\n') };
}

/**
 * A step fails at its first failing command. If a test runner has reported by then, the rest still
 * runs, so that a known failure hides no later suite. The step keeps the first exit code.
 */
function continueAfterTests(failure: string): string {
  const hasEvents = 'compgen -G "${SKEIN_EVENTS:-/dev/null}/*" >/dev/null';
  return `trap ${quoted(`skein_code=$?; if [[ $- == *e* ]] && ${hasEvents}; then echo $skein_code >${failure}; set +e; fi`)} ERR; `;
}
