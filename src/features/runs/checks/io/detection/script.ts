/**
 * Splits package scripts into separate commands and classifies them. `a && b && npm run c` becomes
 * three checks with their own verdicts, so that a failing linter does not hide the tests after it.
 * Splitting is conservative: a line with pipes, `;`, `||`, substitutions, redirections or unclosed
 * quotes is left whole.
 */
import { splitChain, splitWords } from '../../../agents/io/split-words.ts';
import { joinInside } from './projects.ts';

export { splitChain };

/**
 * `npm run` calls nested deeper than this are not expanded. Real scripts have two or three levels.
 */
const NESTING_MAX = 8;
/**
 * Bounds the expansion of scripts that select each other by pattern, which could grow
 * exponentially.
 */
const CALLS_MAX = 500;

/**
 * Returns the program and its arguments, skipping prefixes such as `NAME=value`, `cross-env`,
 * `npx`, `c8` and `nyc`.
 */
export function programArgs(command: string): string[] {
  const list = splitWords(command) ?? [];
  let at = 0;
  for (; at < list.length; at += 1) {
    const word = list[at]!;
    if (
      /^[A-Za-z_]\w*=/.test(word) ||
      /^(?:cross-env(?:-shell)?|npx|bunx|c8|nyc|env|time|--yes|-y|--no-install|--)$/.test(word)
    ) {
      continue;
    }
    if (at > 0 && word.startsWith('-') && /^(?:c8|nyc)$/.test(list[at - 1]!)) continue;
    break;
  }
  return list.slice(at);
}

/**
 * Names of scripts that write files, publish or never exit. They are not run, even when a chain
 * calls them. Read-only names such as `check:format` are exempt.
 */
export const NON_CHECK_SCRIPT: RegExp =
  /^(?!(?:check|ci|test|verify)[:_-](?:format|fmt)$)(?:.*[:_-])?(?:fix|write|format|fmt|release|publish|deploy|start|dev|watch|serve|version|upload|push)$/i;

/**
 * Commands that query a registry, whose result does not depend on the change. The version may be
 * quoted, as in `npx npm@'>= 10' audit`.
 */
const QUERIES_REGISTRY =
  /(?:^|\s)(?:npm|pnpm|yarn|bun)(?:@(?:'[^']*'|"[^"]*"|[^\s'"])+)?(?:\s+npm)?\s+(?:audit|outdated)(?:\s|$)|(?:^|\s)(?:npm-audit\S*|audit-ci|better-npm-audit|aud|auditjs|snyk|pip-audit|govulncheck|cargo (?:audit|outdated|deny))(?:\s|$)/;

/** Whether a linter or formatter is invoked with an option that modifies files. */
function writesFiles(command: string): boolean {
  return /(?:^|\s)(?:--fix|--write)(?:\s|$)/.test(command);
}

/** One command of an expanded script. */
export interface Part {
  readonly command: string;
  readonly directory: string;
  /** The innermost script that contains the command. */
  readonly script: string;
}

export interface Expansion {
  readonly parts: readonly Part[];
  readonly notes: readonly string[];
}

/** Shell built-ins that affect later parts of a chain. A chain that contains one is not split. */
const STATEFUL =
  /^(?:export|set|unset|source|\.|eval|exit|alias|trap|ulimit|umask|pushd|popd|if|for|while|case)(?:\s|$)/;

/**
 * Expands a script into its commands, following nested `npm run` calls and pre and post scripts in
 * npm's order.
 */
export function expandScript(
  name: string,
  scripts: Readonly<Record<string, string>>,
  directory: string,
): Expansion {
  const notes: string[] = [];
  let calls = 0;
  const parts = expandWithHooks(name, [], directory);
  const seen = new Set<string>();
  return {
    parts: parts.filter((part) => {
      const key = `${part.directory}\0${part.command}`;
      return !seen.has(key) && seen.add(key) !== undefined;
    }),
    notes,
  };

  // Expands a script with its pre and post scripts. `callStack` lists the scripts being expanded,
  // which prevents cycles, and `at` is the working directory.
  function expandWithHooks(script: string, callStack: readonly string[], at: string): Part[] {
    const found: Part[] = [];
    for (const step of [`pre${script}`, script, `post${script}`]) {
      const line = scripts[step];
      if (line === undefined) continue;
      if (step !== script) notes.push(`${step} runs with ${script}`);
      found.push(...expandLine(line, step, [...callStack, step], at));
    }
    return found;
  }

  // Expands the command line of one script. It follows `cd` and calls of other scripts. Commands
  // that only print, that write files or that query a registry are left out. A line that cannot be
  // split safely is returned as a single part.
  function expandLine(
    line: string,
    script: string,
    callStack: readonly string[],
    at: string,
  ): Part[] {
    const whole: Part[] = [{ command: line.trim(), directory: at, script }];
    const split = splitChain(line);
    if (
      split === null ||
      split.some((part) => STATEFUL.test(part)) ||
      /\bnpm_|\bINIT_CWD\b/.test(line)
    ) {
      return whole;
    }

    const found: Part[] = [];
    let cwd = at;
    for (const part of split.flatMap((each) => expandPatterns(each, callStack))) {
      const cdMatch = /^cd\s+(["']?)([\w@./-]+)\1$/.exec(part);
      if (cdMatch !== null) {
        const next = joinInside(cwd, cdMatch[2]!);
        if (next === null || cdMatch[2]!.startsWith('/')) return whole;
        cwd = next;
        continue;
      }
      if (/^(?:echo\s[^$]*|true|:|date|pwd|clear|(?:node|npm) (?:-v|--version))$/.test(part)) {
        continue;
      }

      const nested = cwd === at ? calledScript(part) : null;
      if (
        nested === null ||
        callStack.includes(nested) ||
        callStack.length >= NESTING_MAX ||
        (calls += 1) > CALLS_MAX
      ) {
        if (writesFiles(part)) {
          notes.push(`left out of ${script}, it writes files: ${part}`);
        } else if (QUERIES_REGISTRY.test(part)) {
          notes.push(
            `left out of ${script}, it contacts a registry, and checks have no network: ${part}`,
          );
        } else {
          found.push({ command: part, directory: cwd, script });
        }
      } else if (NON_CHECK_SCRIPT.test(nested)) {
        notes.push(`left out of ${script}, it writes files or never exits: ${part}`);
      } else {
        found.push(...expandWithHooks(nested, callStack, cwd));
      }
    }
    return found;
  }

  /**
   * Expands `run-s lint test:*` and `pnpm run /^test:/` to one call per script. Any other part is
   * returned unchanged.
   */
  function expandPatterns(part: string, callStack: readonly string[]): string[] {
    const [tool = '', ...rest] = splitWords(part) ?? [];
    const names = Object.keys(scripts).filter((each) => !callStack.includes(each));
    // Support only prefix patterns, so that a regular expression from the repository is never
    // compiled.
    const prefix =
      tool === 'pnpm' && rest.length === 2 && rest[0] === 'run'
        ? /^\/\^([\w:-]+)(?:\.[*+]\$?)?\/$/.exec(rest[1]!)?.[1]
        : undefined;
    const patterns = /^(?:run-[sp]|npm-run-all2?)$/.test(tool)
      ? rest.filter(
          (word) =>
            !/^(?:-[spcln]|--(?:serial|sequential|parallel|silent|continue-on-error|print-\w+|aggregate-output))$/.test(
              word,
            ),
        )
      : [];
    const groups =
      prefix === undefined
        ? patterns.map((pattern) => names.filter((each) => matchesScript(pattern, each)))
        : [names.filter((each) => each.startsWith(prefix))];
    const isPlain =
      groups.length > 0 &&
      groups.every(
        (group) =>
          group.length > 0 &&
          group.every((each) => /^[\w:.@/-]+$/.test(each) && !NON_CHECK_SCRIPT.test(each)),
      );
    return isPlain
      ? groups.flat().map((each) => `${tool === 'pnpm' ? tool : 'npm'} run ${each}`)
      : [part];
  }

  /** Returns the script that this part runs by name and without arguments, or null. */
  function calledScript(part: string): string | null {
    const match =
      /^(npm|pnpm|yarn|bun)\s+(?:(?:run|run-script)\s+)?(?:(?:-s|--silent)\s+)?([\w:.@/-]+)(?:\s+(?:-s|--silent))?$/.exec(
        part,
      );
    if (match === null) return null;
    const scriptName = match[2] === 't' ? 'test' : match[2]!;
    if (match[1] === 'npm' && !/\srun/.test(part) && scriptName !== 'test') return null;
    if (match[1] === 'bun' && !/\srun/.test(part)) return null;
    return scripts[scriptName] === undefined ? null : scriptName;
  }
}

/**
 * As in npm-run-all, a trailing `*` matches one `:`-separated segment of a name, and `**` any
 * number.
 */
function matchesScript(pattern: string, script: string): boolean {
  const stem = pattern.replace(/\*\*?$/, '');
  if (stem === pattern) return script === pattern;
  return (
    script.startsWith(stem) && (pattern.endsWith('**') || !script.slice(stem.length).includes(':'))
  );
}

const SERVERS =
  /^(?:nodemon|(?:webpack-dev|http|live)-server|ng serve|(?:vite|next|webpack|rollup) (?:serve|dev|start|watch|preview))(?: |$)|^vite(?: -|$)/;

/**
 * Rewrites a command so that it exits instead of watching and, if `nameTests` is set, prints test
 * names. Returns null for a server that never exits.
 */
export function toOneShotCommand(
  command: string,
  nameTests: boolean,
): { readonly command: string; readonly note: string } | null {
  if (splitChain(command)?.length !== 1) return { command, note: '' };
  const [name = '', ...rest] = programArgs(command);
  if (SERVERS.test([name, ...rest].join(' '))) return null;

  const without = (pattern: RegExp): string =>
    command
      .replaceAll(pattern, '$1')
      .trim()
      .replaceAll(/\s{2,}/g, ' ');
  let rewritten = command;
  switch (name) {
    case 'vitest': {
      const subcommand = rest[0] ?? '';
      rewritten = without(/(\s)(?:--watch|-w)(?=\s|$)/g);
      if (subcommand === 'watch' || subcommand === 'dev') {
        rewritten = rewritten.replace(/\bvitest\s+(?:watch|dev)\b/, 'vitest run');
      } else if (!/^(?:run|bench|list|related|init)$/.test(subcommand) && !rest.includes('--run')) {
        rewritten = rewritten.replace(/\bvitest\b/, 'vitest run');
      }
      if (nameTests && !/--reporter/.test(rewritten) && subcommand !== 'bench') {
        rewritten = `${rewritten} --reporter=verbose`;
      }
      break;
    }
    case 'jest':
      rewritten = without(/(\s)--watch(?:All)?(?=\s|$)/g);
      if (nameTests && !/--verbose|--reporters/.test(rewritten)) {
        rewritten = `${rewritten} --verbose`;
      }
      break;
    case 'node':
      rewritten = without(/(\s)--watch(?=\s|$)/g);
      break;
    case 'pnpm':
      // By default pnpm stops at the first failing package, which would hide the tests of later
      // ones.
      if (
        rest.some((word) => /^(?:-r|--recursive|-F|--filter(?:=.*)?)$/.test(word)) &&
        /\stest\b/.test(command) &&
        !command.includes('bail')
      ) {
        rewritten = command.replace(/\bpnpm\b/, 'pnpm --no-bail');
      }
      break;
    case 'turbo':
      // So does Turborepo. What follows ` -- ` belongs to the tasks.
      if (/\stest\b/.test(command) && !command.includes('--continue')) {
        rewritten = command.replace(/(?= -- )|$/, ' --continue');
      }
      break;
    case 'karma':
      if (rest[0] === 'start' && !/--single-run/.test(command)) {
        rewritten = `${command} --single-run`;
      }
      break;
    case 'ng':
      if (rest[0] === 'test' && !/--watch/.test(command)) rewritten = `${command} --watch=false`;
      break;
    default:
      if (/^(?:(?:vue-)?tsc|ava|mocha|vite|next|webpack|rollup)$/.test(name)) {
        rewritten = without(/(\s)(?:--watch|-w)(?=\s|$)/g);
      }
  }

  const isSame = rewritten.replace(/ --(?:reporter=)?verbose$/, '') === command;
  return { command: rewritten, note: isSame ? '' : `\`${command}\` is run as \`${rewritten}\`` };
}

const RUNNERS =
  /^(?:vitest|jest|mocha|ava|tap|tape|borp|uvu|jasmine|karma|playwright|cypress|lab|qunit|pytest|react-scripts|web-test-runner|wtr|brittle|japa|poku)$/;
const LINTERS =
  /^(?:tsc|vue-tsc|svelte-check|eslint|oxlint|oxfmt|biome|prettier|standard|semistandard|xo|neostandard|ruff|flake8|mypy|pylint|pyright|knip|stylelint|tsd|golangci-lint|dprint|markdownlint|markdownlint-cli2|publint|attw|cspell|dependency-cruiser|depcruise|madge|shellcheck|clippy)$/;

const STYLE_CHECKERS =
  /^(?:eslint|oxlint|oxfmt|biome|prettier|standard|semistandard|neostandard|xo|ruff|flake8|pylint|black|isort|knip|stylelint|golangci-lint|gofmt|dprint|markdownlint(?:-cli2)?|cspell|shellcheck)$/;

/**
 * Commands that only read the code and report their verdict through the exit code, beyond the
 * programs of `LINTERS`.
 */
const LINT_COMMAND =
  /^(?:(?:based)?pyright|(?:ty|pyrefly) check|staticcheck|gofmt|rubocop|black|isort|codespell|mix (?:credo|format)|python3? manage\.py check)(?: |$)/;

/** True for a linter, type checker or formatter that leaves the files as they are. */
export function isLinter(command: string): boolean {
  return (
    (classifyCommand(command, '') === 'findings' ||
      LINT_COMMAND.test(programArgs(command).join(' '))) &&
    !writesFiles(command)
  );
}

/** Returns the program name if the line is one simple command, else ''. */
function onlyProgram(command: string): string {
  const [name = ''] = splitChain(command)?.length === 1 ? programArgs(command) : [];
  return name.slice(name.lastIndexOf('/') + 1);
}

/** True for a linter or formatter, which reads the code without running or building it. */
export function checksStyle(command: string): boolean {
  const name = onlyProgram(command);
  return (
    STYLE_CHECKERS.test(name) ||
    (name === 'cargo' && /^(?:fmt|clippy)$/.test(programArgs(command)[1] ?? ''))
  );
}

/** True for a command that only reads files, such as `grep -q x README.md`. */
export function inspectsFiles(command: string): boolean {
  return /^(?:grep|rg|test|\[|ls|cmp|diff)$/.test(onlyProgram(command));
}

/**
 * Whether a later check may depend on this command's output files. False for known test runners,
 * linters and commands that only read files.
 */
export function mayBuild(command: string): boolean {
  if (onlyProgram(command) === '') return true;
  if (/^(?:mypy|pyright|go vet|cargo check)(?: |$)/.test(command)) return false;
  return !(
    checksStyle(command) ||
    inspectsFiles(command) ||
    classifyCommand(command, '') === 'tests' ||
    command.includes('--noEmit')
  );
}

/**
 * False if the command itself shows that it only lints, builds or reads files. Any other check may
 * turn out to run tests.
 */
export function mayRunTests({
  kind,
  command,
}: {
  readonly kind: string;
  readonly command: string;
}): boolean {
  if (inspectsFiles(command)) return false;
  if (
    kind === 'tests' ||
    (classifyCommand(command, '') !== 'findings' && /test|spec/i.test(command))
  ) {
    return true;
  }
  const parts = splitChain(command) ?? [command];
  return (
    parts.some(
      (part) =>
        mayBuild(part) &&
        classifyCommand(part, '') !== 'findings' &&
        !/lint|type|format|fmt|build/.test(part),
    ) || parts.some((part) => classifyCommand(part, '') === 'tests')
  );
}

/**
 * Classifies a command by its program or, failing that, by the name of its script. `findings` means
 * a linter or type checker. This is only an expectation: a check whose output names tests is a test
 * check (`asTestCheck`).
 */
export function classifyCommand(command: string, script: string): 'tests' | 'findings' | 'build' {
  const [name = '', ...rest] = programArgs(command);
  const base = name.slice(name.lastIndexOf('/') + 1);
  if (
    RUNNERS.test(base) ||
    (/^mvnw?$/.test(base) && rest.some((word) => /^(?:test|verify)$/.test(word)))
  ) {
    return 'tests';
  }
  if (
    /^(?:node|tsx|bun|deno|cargo|go)$/.test(base) &&
    (rest.includes('--test') || rest[0] === 'test')
  ) {
    return 'tests';
  }
  if (
    LINTERS.test(base) ||
    (base === 'go' && rest[0] === 'vet') ||
    (base === 'cargo' && /^(?:clippy|check|fmt)$/.test(rest[0] ?? ''))
  ) {
    return 'findings';
  }
  if (
    /^(?:rollup|vite|webpack|esbuild|tsup|rimraf|del-cli|del|rm|cp|cpy|mkdir|shx|babel|swc|next)$/.test(
      base,
    )
  ) {
    return 'build';
  }
  if (/^tests?[:_-](?:types?|typescript|tsc|typecheck|lint|format|fmt)$/.test(script)) {
    return 'findings';
  }
  if (/test|spec|unit|e2e|coverage/i.test(script)) return 'tests';
  if (/lint|type|check|tsc|format/i.test(script)) return 'findings';
  return 'build';
}
