/**
 * Answers a client's request on a node, unless a database that went back would make the answer
 * wrong.
 */
import { getField, SkeinError } from '../../../core/kernel/index.ts';
import type { ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import type { CommandServer } from '../client/command-server.ts';
import { encodeError } from '../client/wire.ts';
import { CURSOR_OUTDATED } from '../subscriptions.ts';
import type { Node } from './node.ts';

/** What the erasure of a calling fleet asks of this one. */
const ERASURE_OPS: ReadonlySet<unknown> = new Set(['describe', 'forget-user']);
/** After this answer, a client repeats its request. */
const STARTING: ControlAnswer = { ok: false, detail: 'the node is starting' };

export async function answerClient(
  { watch, database: { server } }: Node,
  commands: CommandServer,
  request: ControlRequest,
  isErasing: boolean,
): Promise<ControlAnswer> {
  const op = getField(request['request'], 'op');
  if (!watch.mayAnswer() || (isErasing && !ERASURE_OPS.has(op))) return STARTING;
  if ((getField(request['request'], 'server') ?? server) !== server) {
    return {
      ok: true,
      error: encodeError(
        new SkeinError(CURSOR_OUTDATED, 'PostgreSQL has restarted or failed over'),
      ),
    };
  }

  const answer = await commands.answer(request);
  if (watch.hasStopped && 'error' in answer) return STARTING;
  return op === 'start' && answer.ok ? { ...answer, server } : answer;
}
