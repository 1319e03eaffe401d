/**
 * Sends commands for the mesh, such as `heal` and `freeze`, to `POST /act`, and shows the server's reply, which is lines of text.
 */
import type { CommandReply } from './mesh-types.ts';
import { call, toProblem, type View } from './ui.ts';

/** Runs a command. With `plan` it changes nothing, and the reply says what it would do. */
export function act(args: readonly string[], plan = false): Promise<CommandReply> {
  return call<CommandReply>('/act', { method: 'POST', body: { args, plan } }).catch((error: unknown) => {
    const { detail, next = '' } = toProblem(error);
    return { ok: false, says: [detail], next };
  });
}

export function CommandReplyNotice({ answer }: { readonly answer: CommandReply }): View {
  return (
    <div class={`notice said tone-${answer.ok ? 'ok' : 'bad'}`} role="status">
      {answer.says.map((line) => (
        <span>{line}</span>
      ))}
      {answer.next !== '' && (
        <span>
          Next: <code>{answer.next}</code>
        </span>
      )}
    </div>
  );
}
