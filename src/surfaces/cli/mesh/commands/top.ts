/** `skein top`: shows a live view of the mesh until a signal arrives, or one snapshot if the output is piped. */
import type { Parsed } from '../../../shared/flags.ts';
import { askMesh, hasFleetFlag, memberCommandsIfFleet, watchMesh } from '../client.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';

export async function topCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  if (hasFleetFlag(flags) || (await memberCommandsIfFleet(flags, surface)) !== null) {
    return (await import('../member-top.ts')).watchMembers(flags, surface);
  }
  const json = wantsJson(surface, flags.on('json'));
  if (json || flags.on('once')) return askMesh({ verb: 'top' }, flags, surface);
  let stop = (): void => {};
  const stopped = new Promise<void>((resolve) => (stop = resolve));
  const stopListening = surface.onSignal(() => stop());
  try {
    const problem = await watchMesh(surface, stopped);
    return problem === null ? 0 : fail(surface, json, problem);
  } finally {
    stopListening();
  }
}
