/** Sends a command to the standalone mesh, and shows its reply. */
import { call, toProblem, type View } from '../../ui.ts';

/** With `dryRun`, nothing changes, and the reply says what the command would do. */
type MeshCommand =
  | { readonly command: 'heal' | 'freeze'; readonly target: string; readonly dryRun?: boolean }
  | { readonly command: 'say'; readonly text: string };

export interface CommandReply {
  readonly ok: boolean;
  readonly lines: readonly string[];
  readonly next: string;
}

export function commandMesh(body: MeshCommand): Promise<CommandReply> {
  return call<CommandReply>('/api/v1/mesh/commands', { method: 'POST', body }).catch((error: unknown) => {
    const { detail, details = [], next = '' } = toProblem(error);
    return { ok: false, lines: [detail, ...details], next };
  });
}

export function CommandReplyNotice({ answer }: { readonly answer: CommandReply }): View {
  return (
    <div class={`notice said tone-${answer.ok ? 'ok' : 'bad'}`} role="status">
      {answer.lines.map((line) => (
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
