/**
 * Recognises the commands that install. A checkout already has its dependencies, so in a job's step
 * these commands do nothing, and one that would refuse an outdated lock file becomes a check of
 * that file.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';
import { shimPrograms } from '../events/shims.ts';

/** A command that fails without installing if the lock file does not match the manifests. */
interface LockCheck {
  readonly install: RegExp;
  readonly file: string;
  readonly command: string;
}

/**
 * What follows each program's name and options when it installs. These patterns are valid for
 * JavaScript and for `grep -E`.
 */
const VERBS: readonly (readonly [programs: string, verb: string])[] = [
  ['apt apt-get add-apt-repository apk dnf yum brew corepack virtualenv', '[^ ]+'],
  ['npm pnpm bun', 'ci|clean-install|i|install|add|fetch'],
  ['yarn', 'install|add|global add|--(frozen|immutable|pure|prefer|ignore|network|non)[^ ]*'],
  ['npx pnpm yarn bunx', '(exec )?playwright(@[^ ]+)? install(-deps)?|cypress install'],
  ['playwright cypress pre-commit gem', 'install(-deps|-hooks)?'],
  ['pip pip3 pipx', 'install|uninstall|inject'],
  ['python python3', 'pipx? (install|uninstall)|venv|virtualenv|ensurepip|playwright install'],
  ['uv', 'sync|venv|add|python (install|pin)|tool install|pip (install|sync|uninstall)'],
  ['poetry pdm pipenv', 'install|sync|config|self|env use|use|add'],
  ['bundle composer', '(bin [^ ]+ )?(install|update)|require|self-update'],
  ['mix', 'deps.get|local.hex|local.rebar'],
  ['go', 'mod download|get|install( -[^ ]+)* [^ ]+@[^ ]+'],
  ['cargo', 'fetch|install|binstall'],
  ['rustup', 'toolchain|component|target|default|override|update|install|set|self|show'],
];
const OPTIONS = '( (-C|--(prefix|dir|cwd|filter|directory|project)) [^ ]+| -[^ ]+)*';
const ALTERNATIVES = VERBS.map(
  ([programs, verb]) => `(${programs.replaceAll(' ', '|')})${OPTIONS} (${verb})( |$)`,
);
const INSTALLS = `^(sudo( -[^ ]+| [A-Z_]+=[^ ]*)* )?(${ALTERNATIVES.join('|')}|(yarn|bundle) *$)`;
const ONLY_COMPARES = ' --(dry-run|lockfile-only)( |$)';
const INSTALL = new RegExp(INSTALLS);

const LOCK_CHECKS: readonly LockCheck[] = [
  {
    install: /^npm (?:ci|clean-install)\b/,
    file: 'package-lock.json',
    command: 'npm ci --dry-run --ignore-scripts',
  },
  {
    install:
      /^pnpm (?:i|install)\b(?!.* --(?:no-frozen-lockfile|frozen-lockfile=false|no-lockfile))/,
    file: 'pnpm-lock.yaml',
    // pnpm also writes a frozen lock file again, in its own format, which a later step may check.
    // Git cannot restore it, because an agent may run this command on an uncommitted update.
    command:
      'saved=$(mktemp) && cp -p pnpm-lock.yaml "$saved" && pnpm install --frozen-lockfile --lockfile-only --ignore-scripts && mv "$saved" pnpm-lock.yaml',
  },
  {
    install: /^yarn(?: install)?(?: -.*)?$(?<!--no-immutable.*)/,
    file: '.yarnrc.yml',
    command: 'yarn install --immutable --mode=skip-build',
  },
  {
    install: /^yarn .*--frozen-lockfile/,
    file: 'yarn.lock',
    command: 'yarn list --offline --depth=0 >/dev/null',
  },
  {
    install: /^bun (?:ci|.*--frozen-lockfile)/,
    file: 'bun.lock',
    command: 'bun install --frozen-lockfile --dry-run',
  },
  {
    install: /^uv (?:sync|run) (?:.* )?--locked/,
    file: 'uv.lock',
    command: 'uv lock --check --offline',
  },
  { install: /^poetry (?:install|sync)/, file: 'poetry.lock', command: 'poetry check --lock' },
  { install: /^pdm install .*--check/, file: 'pdm.lock', command: 'pdm lock --check' },
  { install: /^pipenv install .*--deploy/, file: 'Pipfile.lock', command: 'pipenv verify' },
  {
    install: /^composer install/,
    file: 'composer.lock',
    command: 'composer validate --no-check-all --no-check-publish',
  },
  {
    install: /^bundle(?: install|$)/,
    file: 'Gemfile.lock',
    command: 'BUNDLE_FROZEN=true bundle check',
  },
];

/**
 * Launchers that would create an environment first. The program is in the user's own, which is on
 * the PATH.
 */
const LAUNCHER =
  /^(?:(?:uv|poetry|pipx) run|uvx)(?: +(?:(?:-p|--(?:python|(?:only-|no-)?group|extra|with(?:-\w+)?|from|spec|package|project|resolution|env-file))[ =]\S+|-[\w=-]*))* +/;
const SHIM = `
skein_line="\${0##*/} $*"
if printf '%s\\n' "$skein_line" | grep -Eq ${singleQuoted(INSTALLS)} && ! printf '%s\\n' "$skein_line" | grep -Eq -e ${singleQuoted(ONLY_COMPARES)}; then exit 0; fi
case $skein_line in
  'mvn '*) set -- --offline "$@" ;;
  'uv run '* | 'poetry run '* | 'pipx run '* | 'uvx '*)
    [ "\${0##*/}" = uvx ] || shift
    while :; do
      case $1 in
        --directory | -C) cd "$2" || exit; shift 2 ;;
        -p | --python | --group | --*-group | --extra | --with | --with-* | --from | --spec | --package | --project | --resolution | --env-file) shift 2 ;;
        -m | --module) shift; set -- python -m "$@" ;;
        -*) shift ;;
        *.py) set -- python "$@" ;;
        *) break ;;
      esac
    done
    skein_program=\${1%%[@=]*}; shift
    PATH=$skein_bin:$PATH
    command -v "$skein_program" >/dev/null || { echo "sh: $skein_program: not found" >&2; exit 127; } ;;
esac`;
const ACTIVATION =
  /(?<=^|[\n;&|] *)(?:(?:source|\.) +"?(?:(?:\$\([^()\n]*\)|\S*)\/bin\/activate|\$VENV)|eval "?\$\(poetry env activate\))"?(?=\s|;|$)/g;
/** CI installs the version that it names. If this machine lacks that, its own stands in. */
const VERSIONED =
  /(?<![\w/.-])(gcc|g\+\+|clang\+\+|clang|php|python|ruby)(-?\d+(?:\.\d+)?(?<!python3))(?![\w.-])/g;
const COMPILERS = [
  ['gcc', 'g++'],
  ['clang', 'clang++'],
];
const PROGRAMS = [
  ...new Set(['sudo', 'uvx', 'mvn', ...VERBS.flatMap(([programs]) => programs.split(' '))]),
];

/** `command` is one simple command, with single spaces between its words. */
export function isInstall(command: string): boolean {
  return INSTALL.test(command.replace(/^\S*\//, '')) && !new RegExp(ONLY_COMPARES).test(command);
}

export function lockChecks(command: string): LockCheck[] {
  return LOCK_CHECKS.filter(({ install }) => install.test(command));
}

export function withoutLauncher(command: string): string {
  return command
    .replace(LAUNCHER, '')
    .replace(
      /^(?:(?:pdm|pipenv) run|(?:bundle|npm|pnpm|yarn) exec|npx|xvfb-run|php[\d.]*(?= \S*\/))(?: +-[\w=-]*)* +/,
      '',
    )
    .replace(/^(?:\S*\/)?python[\d.]* (?:-\w+ )*-[A-Z]*m (?=\w)/, '');
}

/** The user's virtual environment is already active, and the one that CI creates does not exist. */
export function withoutActivation(script: string): string {
  return script.replaceAll(ACTIVATION, ':').replace(/^:(?: *&&|\n)\s*/, '');
}

/**
 * Returns shell commands after which installs do nothing, also in a Makefile or a script that
 * `script` calls.
 */
export async function skipInstalls(
  directory: string,
  script: string,
  env: Readonly<Record<string, string>>,
): Promise<string> {
  // An installer need not be installed itself. The script fails only if it uses that program for
  // anything else.
  const missing = join(directory, 'missing');
  await mkdir(missing);
  for (const name of PROGRAMS.filter((program) => script.split(/[^\w-]+/).includes(program))) {
    await writeFile(
      join(missing, name),
      `#!/bin/sh\necho "sh: ${name}: not found" >&2\nexit 127\n`,
      { mode: 0o755 },
    );
  }
  for (const [, program = '', version] of [script, ...Object.values(env)]
    .join('\n')
    .matchAll(VERSIONED)) {
    for (const name of COMPILERS.find((pair) => pair.includes(program)) ?? [program]) {
      await writeFile(
        join(missing, name + version),
        `#!/bin/sh\nexec ${name === 'python' ? 'python3' : name} "$@"\n`,
        {
          mode: 0o755,
        },
      );
    }
  }
  return `PATH=$PATH:${singleQuoted(missing)}; ${await shimPrograms(directory, PROGRAMS, SHIM)}`;
}
