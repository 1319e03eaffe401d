/** `skein top`: shows a live view of the mesh until a signal arrives, or one snapshot if the output is piped. */
import type { Parsed } from '../../../shared/flags.ts';
import { askMesh, watchMesh } from '../client.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';

export async function topCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  if (json || flags.on('once')) return askMesh({ verb: 'top' }, flags, surface);
  let leave = (): void => {};
  const left = new Promise<void>((resolve) => (leave = resolve));
  const forget = surface.onSignal(() => leave());
  try {
    const problem = await watchMesh(surface, left);
    return problem === null ? 0 : fail(surface, json, problem);
  } finally {
    forget();
  }
}
