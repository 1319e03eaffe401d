/** A task's working directory. Its claims and checks are written relative to it, and stored relative to the top of the repository. */
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { clip, type Diagnostics, type Draft, withoutControls } from './draft.ts';

const DIRECTORY_MAX = 1024;

/** Relative to the top of the repository; '' is the top. */
export function directoryOf({ fields: { directory }, line }: Draft, diagnostics: Diagnostics): string {
  if (directory === undefined || directory === null) return '';
  const given = typeof directory === 'string' || typeof directory === 'number' ? withoutControls(String(directory)).trim() : null;
  const names = (given ?? '').split('/').filter((name) => name !== '' && name !== '.');
  const isInside =
    !/^(?:[/\\]|~(?:\/|$)|[A-Za-z]:[/\\])/.test(given ?? '') && !names.some((name) => /^\.(?:\.|git)$/i.test(name));
  if (given !== null && isInside && given.length <= DIRECTORY_MAX) return names.join('/');
  diagnostics.problem(
    line,
    `\`${clip(given ?? JSON.stringify(directory))}\` is not a directory in the repository`,
    'write one path relative to the top of the repository, such as apps/shop',
  );
  return '';
}

/** A leading `../` leaves the directory. One that would leave the repository stays, so that the claim is refused. */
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
  // No part of a list of commands may run at the top because the directory is missing.
  return /[;\n]|\|\||(?<![&>])&(?!&)/.test(command) ? `${enter} || exit 1; ${command}` : `${enter} && ${command}`;
}
