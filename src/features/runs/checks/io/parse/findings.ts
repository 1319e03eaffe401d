/**
 * Extracts diagnostics from compiler or linter output as `path: message`. Line numbers are removed,
 * because unrelated edits shift them. The list is sorted and keeps duplicates, so comparing two
 * lists reveals an additional finding.
 */
import { indentation, lines } from './text.ts';

/**
 * Findings beyond this number are dropped. The check is then compared only by its exit code and the
 * findings that were kept.
 */
const FINDINGS_MAX = 50_000;
const MESSAGE_MAX = 400;

/** A path as tools print it: no leading or trailing spaces, and no colons, brackets or quotes. */
const PATH = /^(?:\.{0,2}\/)?[^\s:()[\]"'`<>|]+(?: [^\s:()[\]"'`<>|]+)*$/;

/** Tries each known output format on every line. The first format that matches is used. */
export function readFindings(text: string): string[] {
  const found: string[] = [];
  /**
   * The current file, for formats that print a path on its own line with indented findings below
   * (eslint stylish, xo, standard --verbose).
   */
  let file = '';
  /**
   * The pending message, for tools that print it before its location (rustc, clippy, oxlint, ruff).
   */
  let message = '';

  for (const line of lines(text)) {
    if (found.length >= FINDINGS_MAX) break;
    const trimmed = line.trim();
    if (trimmed === '') {
      message = '';
      continue;
    }

    const tsc =
      /^(.+?)\(\d+,\d+\): (?:error|warning|info) (TS\d+: .*)$/.exec(line) ??
      /^(\S.*?):\d+:\d+ - (?:error|warning) (TS\d+: .*)$/.exec(line);
    if (tsc !== null) {
      add(tsc[1]!, tsc[2]!);
      continue;
    }
    if (/^error (TS\d+: .*)$/.test(line)) {
      add('', line.slice('error '.length));
      continue;
    }

    // rustc, clippy, oxlint and ruff print a finding on two lines: the message (matched below), and
    // then this location.
    const location = /^\s*(?:-->|[,╭]-\[|╭─\[)\s*([^\]]+?):\d+:\d+\]?/.exec(line);
    if (location !== null && message !== '') {
      add(location[1]!, message);
      message = '';
      continue;
    }
    const messageLine =
      /^(?:(?:error|warning)(?:\[\w+\])?: |\s*[!x×⚠✖]\s+(?=[\w@/-]+\())(.*)$/.exec(line) ??
      /^((?:[A-Z]{1,5}\d{3,4}|invalid-syntax:) .*)$/.exec(line);
    if (messageLine !== null) {
      message = messageLine[1]!.replace(' [*] ', ' '); // ruff marks what it can fix
      continue;
    }

    const stylish = /^\s+\d+:\d+\s+(?:(?:error|warning|info|✖|⚠)\s+)?(.*)$/.exec(line);
    if (stylish !== null && file !== '') {
      add(file, stylish[1]!);
      continue;
    }

    const compact = /^(\S.*?): line \d+, col \d+, (?:\w+ - )?(.*)$/.exec(line);
    if (compact !== null) {
      add(compact[1]!, compact[2]!);
      continue;
    }

    const biome =
      /^(\S+?):\d+:\d+ ((?:lint|assist|parse|format|organizeImports)\S*)/.exec(line) ??
      /^(\S+) (format|organizeImports|check) ━/.exec(line);
    if (biome !== null) {
      add(biome[1]!, biome[2]!);
      continue;
    }

    // Formatters (prettier, ruff, black) list only file names. oxfmt appends a duration.
    const unformatted =
      /^\[(?:warn|error)\] (\S.*)$/.exec(line) ??
      /^[Ww]ould reformat:? (\S.*)$/.exec(line) ??
      /^(\S.*) \(\d+(?:\.\d+)?m?s\)$/.exec(line);
    if (unformatted !== null && isPath(unformatted[1]!) && !unformatted[1]!.includes(': ')) {
      add(unformatted[1]!, 'not formatted');
      continue;
    }

    const generic = /^([^:]+):(\d+)(?::(\d+))?(?::|\s-)?\s+(.+)$/.exec(line);
    if (generic !== null && indentation(line) <= 2 && isPath(generic[1]!.trim())) {
      add(generic[1]!.trim(), generic[4]!);
      continue;
    }

    if (indentation(line) === 0) file = isPath(trimmed) ? trimmed : '';
  }

  return found.toSorted();

  function add(where: string, what: string): void {
    const normalized = what
      .replaceAll(/\s+/g, ' ')
      .replaceAll(/\(?\b\d+:\d+(?:-\d+:\d+)?\)?/g, '')
      .trim()
      .slice(0, MESSAGE_MAX);
    found.push(where === '' ? normalized : `${where.replace(/^\.\//, '')}: ${normalized}`);
  }
}

function isPath(text: string): boolean {
  return (
    text.length <= 1024 &&
    /[./]/.test(text) &&
    /[A-Za-z]/.test(text) &&
    !/:\/\//.test(text) &&
    !/\s(?:at|in|is|was|and|the|to|with)\s/.test(` ${text} `) &&
    PATH.test(text)
  );
}
