/**
 * Handles a task's working directory. The user writes the task's claims (globs of the paths that it
 * may change) and checks relative to it, and they are stored relative to the top of the repository.
 */
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { clip, type Diagnostics, type Draft, withoutControls } from './draft.ts';

const DIRECTORY_MAX = 1024;

/**
 * Validates the task's `directory` and returns it relative to the top of the repository. The top
 * itself is ''.
 */
export function readTaskDirectory(draft: Draft, diagnostics: Diagnostics): string {
  const { directory } = draft.fields;
  if (directory === undefined || directory === null) return '';
  const given =
    typeof directory === 'string' || typeof directory === 'number'
      ? withoutControls(String(directory)).trim()
      : null;
  const names = (given ?? '').split('/').filter((name) => name !== '' && name !== '.');
  const isInside =
    !/^(?:[/\\]|~(?:\/|$)|[A-Za-z]:[/\\])/.test(given ?? '') &&
    !names.some((name) => /^\.(?:\.|git)$/i.test(name));
  if (given !== null && isInside && given.length <= DIRECTORY_MAX) return names.join('/');
  diagnostics.taskProblem(
    draft,
    `\`${clip(given ?? JSON.stringify(directory))}\` is not a directory in the repository`,
    'write one path relative to the top of the repository, such as apps/shop',
  );
  return '';
}

/**
 * Converts a claim that is relative to `directory` into one relative to the top of the repository,
 * resolving leading `../`. A claim that would leave the repository keeps its `..`, so that
 * validation rejects it.
 */
export function claimFromTop(claim: string, directory: string): string {
  if (directory === '' || /^[/!]/.test(claim)) return claim;
  const above = directory.split('/').map((name) => name.replace(/[*?[\]{}!\\]/g, '\\$&'));
  const names = claim.split('/').filter((name) => name !== '.');
  while (names[0] === '..' && above.pop() !== undefined) names.shift();
  return [...above, ...names].join('/') || '**';
}

export function checkFromTop(command: string, directory: string): string {
  if (directory === '') return command;
  const enter = `cd ${shellWord(directory.startsWith('-') ? `./${directory}` : directory)}`;
  // In `cd x && a; b`, the command `b` would run at the top of the repository if `x` is missing. So
  // exit instead when the check consists of several commands.
  return /[;\n]|\|\||(?<![&>])&(?!&)/.test(command)
    ? `${enter} || exit 1; ${command}`
    : `${enter} && ${command}`;
}
