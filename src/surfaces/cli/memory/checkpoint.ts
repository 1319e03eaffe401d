/** `skein memory checkpoint`: one word that says what is here, and whether another place holds the same. */
import { type Parsed, usage } from '../../shared/flags.ts';
import { type ExitCode, fail, type Surface } from '../../shared/surface.ts';
import { symbol } from '../../shared/terminal.ts';
import type { Say } from './command.ts';

const SAID = {
  same: 'the same is here, to the last memory',
  'other-state': 'the same was said here, and shows something else: one of the two was changed by hand, or has a defect',
  'other-frontier': 'one of the two knows more: sync them, and compare a new checkpoint',
  forged: 'this is no checkpoint of this scope, or not what its author signed',
} as const;

export async function checkpoint(
  home: string,
  [word]: readonly string[],
  flags: Parsed,
  { surface, json, say }: { readonly surface: Surface; readonly json: boolean; readonly say: Say },
): Promise<ExitCode> {
  const { compareWithCheckpoint, memoryCheckpoint, personAgent } = await import('../../../features/memory/index.ts');
  const scope = flags.text('scope') ?? personAgent().replace(/^agent:[^/]+/, 'agent');
  const none = usage(`there is no scope ${scope} here`, 'skein memory scopes').problem;
  if (word === undefined) {
    const made = await memoryCheckpoint({ home }, scope);
    if (made === null) return fail(surface, json, none);
    return say({ schema: 'skein.memory-checkpoint.v1', scope, checkpoint: made }, () => [made]);
  }
  const found = await compareWithCheckpoint({ home }, scope, word);
  if (found === null) return fail(surface, json, none);
  say({ schema: 'skein.memory-compared.v1', scope, found }, (style) => [
    `${symbol(style, found === 'same' ? 'landed' : 'refused')} ${SAID[found]}`,
  ]);
  return found === 'same' ? 0 : 1;
}
