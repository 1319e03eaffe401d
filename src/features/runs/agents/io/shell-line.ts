/**
 * Replaces the placeholders in a user's shell command with quoted expansions of environment
 * variables, so a shell never parses the values as code. If an argument is itself a script
 * (`bash -c '...'`, `eval ...`), the inner shell performs the expansion.
 *
 * The command line is split into "atoms", which are single characters or whole placeholders.
 * `parse` groups the atoms into words and commands and notes how each atom is quoted. `rewrite`
 * then chooses the replacement for each placeholder.
 */
import { type ShellQuote, shellTokens } from '../../../../core/kernel/shell-tokens.ts';
import type { work } from '../../contracts/index.ts';
import { nearest } from '../../../../core/kernel/options.ts';
import { singleQuoted } from '../../../../core/kernel/shell-quote.ts';

const NAMES = ['task', 'files', 'failure', 'workspace', 'session', 'prompt', 'scratch', 'usd'];
export const PLACEHOLDER: RegExp = new RegExp(`\\{(${NAMES.join('|')})\\}`, 'g');
/** Placeholders whose values Skein does not control, and which may therefore contain anything. */
const UNTRUSTED: ReadonlySet<string> = new Set(['task', 'files', 'failure', 'prompt']);

/**
 * Rewrites `./fix.sh {task}` to `./fix.sh "${SKEIN_TASK}"`.
 *
 * `startsWithDash` names the placeholders whose values start with a dash. A program could mistake
 * such a value for an option, if it starts an argument and no `--` precedes it. In that case it
 * gets a leading space, or `./` for `{files}`.
 */
export function shellLine(line: string, startsWithDash: ReadonlySet<string> = new Set()): string {
  const replacements = rewrite(splitAtoms(line), startsWithDash, false);
  const lastFirst = replacements.toSorted((a, b) => b.atom.index - a.atom.index);
  let rewritten = line;
  for (const { atom, text } of lastFirst) {
    rewritten =
      rewritten.slice(0, atom.index) + text + rewritten.slice(atom.index + atom.text.length);
  }
  return rewritten;
}

/**
 * Finds a placeholder that would become part of a program's source code, where quoting cannot make
 * it safe. Returns null if there is none.
 */
export function placeholderInCode(
  line: string,
): { readonly placeholder: string; readonly program: string } | null {
  for (const { atom, runBy } of rewrite(splitAtoms(line), new Set(), false)) {
    if (runBy !== null) return { placeholder: atom.text, program: runBy };
  }
  return null;
}

/**
 * Returns a warning for each `{word}` in an agent's shell command that is not a placeholder. It is
 * not an error, because the program may interpret it. Braces are common inside single-quoted text,
 * such as an awk or jq program, so there only likely typos of a placeholder are reported.
 */
export function placeholderNotes({
  name,
  kind,
  argv,
}: Pick<work.AgentSpec, 'name' | 'kind' | 'argv'>): string[] {
  if (kind !== 'shell') return [];
  const commands = parse(splitAtoms(argv.at(-1)!));
  const notes = new Set<string>();
  for (const word of commands.flatMap(({ words }) => words)) {
    const text = wordText(word);
    const isSingleQuoted = word.some(({ quote }) => quote === "'");
    for (const [whole, inner = ''] of text.matchAll(/(?<![$@%^])\{([A-Za-z][\w-]*)\}/g)) {
      if (NAMES.includes(inner)) continue;
      const closestName = nearest(inner.toLowerCase(), NAMES);
      if (closestName === null && whole !== text && isSingleQuoted) continue;

      const allNames = `the placeholders are {${NAMES.join('}, {')}}`;
      const advice = closestName === null ? allNames : `did you mean {${closestName}}?`;
      notes.add(`agent ${name}: ${whole} is not a placeholder and is passed as it is; ${advice}`);
    }
  }
  return [...notes];
}

/** One character or one placeholder. */
interface Atom {
  readonly text: string;
  /** Position in the user's line. */
  readonly index: number;
  /**
   * The enclosing quote character, from the viewpoint of the shell (outer or inner) whose script is
   * being parsed.
   */
  readonly quote: ShellQuote;
  /** Escapes text so that it passes through the outer shells unchanged. */
  readonly encode: (text: string) => string;
}

type Word = Atom[];

interface Command {
  readonly words: Word[];
  /** True after a pipe. */
  readonly isPiped: boolean;
}

interface Replacement {
  readonly atom: Atom;
  readonly text: string;
  /**
   * The program that would run the value as code, or null if there is none or the value is trusted.
   */
  readonly runBy: string | null;
}

/** The operators that end a command. Redirections and backticks stay part of a word. */
const SEPARATOR = /^[\n;&|()]+$/;
const SHELL = /(?:^|[/`])(?:(?:a|ba|da|k|mk|z)?sh|\$\{?SHELL\}?)$/;
/**
 * Programs other than shells that run a shell script given with `-c`, even after other operands.
 */
const SHELL_STARTER = /(?:^|\/)(?:su|runuser|sg|flock|script|nix-shell|npx)$/;
const SCRIPT_FLAG = /^(?:-[a-zA-Z]*c[a-zA-Z]*|--command|--run)$/;
const INTERPRETER = /(?:^|\/)(?:python[\d.]*|node|bun|deno|perl|ruby|php|lua|fish|t?csh|pwsh)$/;
const CODE_FLAG = /^(?:-[a-zA-Z]{0,3}[ceEp]|--eval|--print|eval|-Command)$/;
/**
 * Words that may precede a command's real program: wrappers such as `sudo`, their options, keywords
 * and assignments.
 */
const WRAPPER =
  /^(?:exec|command|env|sudo|nice|nohup|time|timeout|if|then|else|do|[!{]|-.*|\d+[smh]?|\w+=.*)$/s;

function splitAtoms(line: string): Atom[] {
  const pieces = line.matchAll(new RegExp(`(?<!\\$)${PLACEHOLDER.source}|[^]`, 'g'));
  return [...pieces].map(({ 0: text, index }) => ({
    text,
    index,
    quote: '',
    encode: (same) => same,
  }));
}

const placeholderName = (atom: Atom): string | null =>
  atom.text.length > 1 ? atom.text.slice(1, -1) : null;
const isUntrusted = (atom: Atom): boolean => UNTRUSTED.has(placeholderName(atom) ?? '');
const wordText = (word: Word): string => word.map(({ text }) => text).join('');

/**
 * Returns the replacement for each placeholder in a script. `isNested` is true if the script is an
 * argument of an outer command.
 */
function rewrite(
  atoms: readonly Atom[],
  startsWithDash: ReadonlySet<string>,
  isNested: boolean,
): Replacement[] {
  const commands = parse(atoms);
  const stdinReader = commands.map(programReadingCode).find((program) => program !== null) ?? null;
  return commands.flatMap(({ words }) => {
    const texts = words.map(wordText);
    return words.flatMap((word, at) => {
      const before = texts.slice(0, at);
      const expand = (atom: Atom, runBy: string | null): Replacement => {
        const name = placeholderName(atom)!;
        const looksLikeOption =
          atom === word[0] && startsWithDash.has(name) && !before.includes('--');
        const text = quotedExpansion(name, atom.quote, { looksLikeOption, isNested });
        return { atom, text: atom.encode(text), runBy: isUntrusted(atom) ? runBy : null };
      };

      const placeholders = word.filter((atom) => placeholderName(atom) !== null);
      // A placeholder that is the whole script, as in `sh -c {task}` or `eval {task}`, means that
      // the user wants the task text to be run. It is expanded like any other argument.
      const isWholeScript = word.length === 1 && !(before.includes('eval') && words.length > 2);
      if (!isWholeScript && isShellScript(before)) {
        // This word is a script for an inner shell. Trusted placeholders are expanded by the outer
        // shell, and untrusted ones by the inner shell. So the word is rewritten recursively, with
        // `_` standing in for each trusted placeholder.
        const trusted = placeholders.filter((atom) => !isUntrusted(atom));
        const inner = word.map((atom) => ({
          ...atom,
          text: trusted.includes(atom) ? '_' : atom.text,
          encode: (text: string) => atom.encode(escapeWithinQuote(text, atom.quote)),
        }));
        return [
          ...trusted.map((atom) => expand(atom, null)),
          ...rewrite(inner, startsWithDash, true),
        ];
      }

      const runBy = programRunning(word, before, stdinReader);
      return placeholders.map((atom) => expand(atom, runBy));
    });
  });
}

/** Returns the expansion of a placeholder's variable, for a position inside `quote`. */
function quotedExpansion(
  name: string,
  quote: ShellQuote,
  { looksLikeOption, isNested }: { looksLikeOption: boolean; isNested: boolean },
): string {
  // In an inner shell, `${VAR?}` fails if the variable is unset, as it may be in a container or
  // under sudo. That is better than passing an empty task.
  const unsetCheck = isNested ? '?' : '';
  let expansion = `\${SKEIN_${name.toUpperCase()}${unsetCheck}}`;
  if (looksLikeOption) expansion = name === 'files' ? `./${expansion}` : ` ${expansion}`;

  if (quote === '') return `"${expansion}"`;
  if (quote === '"') return expansion;
  return `'"${expansion}"'`;
}

/**
 * Finds a program that would run a placeholder in `word` as code. `ssh` always would, because a
 * remote shell parses its arguments. An interpreter would if the placeholder is part of a longer
 * word in its source text.
 */
function programRunning(
  word: Word,
  before: readonly string[],
  stdinReader: string | null,
): string | null {
  if (findProgram(before) === 'ssh') return 'ssh';
  if (word.length === 1) return null;
  return inlineCodeInterpreter(before) ?? stdinReader;
}

/**
 * Splits atoms into commands and words, and removes quotes. A command substitution, `$(...)`,
 * becomes separate commands and leaves `_` in its word. `outer` is the stack of states to return to
 * at `)`.
 */
function parse(atoms: readonly Atom[]): Command[] {
  const commands: Command[] = [];
  const outer: { command: Command; word: Word | null }[] = [];
  const beginCommand = (isPiped: boolean): Command => {
    const begun: Command = { words: [], isPiped };
    commands.push(begun);
    return begun;
  };
  let command = beginCommand(false);
  let word: Word | null = null;

  // One character stands for each atom. A `#` starts no comment, because a here-document may have a
  // placeholder after it.
  const script = atoms.map(({ text }) => text[0]).join('');
  for (const { kind, index, source, value, quote } of shellTokens(script, { comments: false })) {
    if (kind === 'continuation') continue;
    if (kind === 'space') {
      word = null;
    } else if (kind === 'operator' && SEPARATOR.test(source)) {
      word = null;
      if (source === '(') outer.push({ command, word });
      const resumed = source === ')' ? outer.pop() : undefined;
      if (resumed === undefined) command = beginCommand(source === '|');
      else ({ command, word } = resumed);
    } else {
      if (word === null) {
        word = [];
        command.words.push(word);
      }
      if (kind === 'operator' && source === '$(') {
        word.push({ ...atoms[index]!, text: '_', quote });
        outer.push({ command, word });
        command = beginCommand(false);
        word = null;
        continue;
      }
      // The value is the end of the source. An escaped placeholder is none.
      const end = index + source.length;
      for (const atom of atoms.slice(end - value.length, end)) {
        word.push({ ...atom, text: kind === 'escape' ? atom.text[0]! : atom.text, quote });
      }
    }
  }
  return commands;
}

/** Escapes `text` for use at a position inside `quote`. */
function escapeWithinQuote(text: string, quote: ShellQuote): string {
  if (quote === '"') return text.replaceAll(/[\\$`"]/g, '\\$&');
  return quote === '' ? singleQuoted(text) : singleQuoted(text).slice(1, -1);
}

const findProgram = (words: readonly string[]): string | undefined =>
  words.find((word) => !WRAPPER.test(word));

/** Whether the word after `before` is parsed by a shell. */
function isShellScript(before: readonly string[]): boolean {
  if (['eval', 'trap', 'watch'].includes(findProgram(before) ?? '')) return true;
  if (SCRIPT_FLAG.test(before.at(-1) ?? '') && before.some((word) => SHELL_STARTER.test(word))) {
    return true;
  }
  const options = optionsAfter(before, SHELL);
  return options !== null && options.some((word) => SCRIPT_FLAG.test(word));
}

/**
 * Returns the interpreter that takes the word after `before` as source code, as in `python -c`, or
 * null.
 */
function inlineCodeInterpreter(before: readonly string[]): string | null {
  const last = before.at(-1) ?? '';
  const isCode = CODE_FLAG.test(last) || (last === '-r' && before.includes('php'));
  if (!isCode || optionsAfter(before.slice(0, -1), INTERPRETER) === null) return null;
  return before.findLast((word) => INTERPRETER.test(word))!;
}

/**
 * Returns the command's program if it is a shell or interpreter that reads its code from a pipe or
 * a here-document, else null.
 */
function programReadingCode({ words, isPiped }: Command): string | null {
  const texts = words.map(wordText);
  const redirect = texts.findIndex((word) => word.startsWith('<<'));
  if (redirect < 0 && !isPiped) return null;
  const wordsBeforeRedirect = redirect < 0 ? texts : texts.slice(0, redirect);
  const program = findProgram(wordsBeforeRedirect) ?? '';
  const pattern = SHELL.test(program) ? SHELL : INTERPRETER;
  return optionsAfter(wordsBeforeRedirect, pattern) === null ? null : program;
}

/**
 * Finds the last word that matches `program`, and returns the words after it. Returns null if no
 * word matches, or if a later word is neither an option nor the value of `-o`.
 */
function optionsAfter(words: readonly string[], program: RegExp): readonly string[] | null {
  const at = words.findLastIndex((word) => program.test(word));
  if (at < 0) return null;
  const rest = words.slice(at + 1);
  const hasOnlyOptions = rest.every(
    (word, i) => /^[-+]/.test(word) || /^[-+][a-z]*[oO]$/.test(rest[i - 1] ?? ''),
  );
  return hasOnlyOptions ? rest : null;
}
