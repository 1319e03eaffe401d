/** `skein cancel`: cancels one message of a running fleet, or all that match. */
import { failure, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { readMessageFilter } from '../filter-flags.ts';
import { addressedId } from '../message-output.ts';
import { messageId, messageNotOpenProblem, withFleet } from '../running-fleet.ts';

export async function cancelCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const filter = readMessageFilter(flags);
  if (flags.on('all') ? flags.words.length > 0 : Object.keys(filter).some((name) => name !== 'user') || flags.on('dry-run'))
    throw failure('usage', 'pass either a message id, or --all with any filters and --dry-run', 'skein help cancel');
  if (flags.on('all')) return (await import('../cancel-all.ts')).cancelAll(filter, flags, surface);
  const id = unwrap(messageId(flags.words[0], 'cancel'));
  return withFleet('cancel', flags, surface, async (connection, json) => {
    const fleet = connection.fleet.name;
    if ((await connection.request({ op: 'cancel', id: await addressedId(connection, id, flags) })) !== true)
      return messageNotOpenProblem(id, fleet);
    emit(surface, json, { schema: 'skein.cancelled.v1', fleet, id }, () => [`cancelled ${clean(id)}`]);
    return 0;
  });
}
