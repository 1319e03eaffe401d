/**
 * Tells an approver that a request was rejected before: by whom, when, why, and who has retried it.
 */
import { rejectionLines } from '../../../../../core/structures/rejection-history.ts';
import { escapeInvisible, type Schema, type View } from '../../ui.ts';

export function RejectionHistory({
  rejections,
}: {
  readonly rejections: Schema<'Approval'>['rejections'];
}): View | null {
  if (rejections === undefined) return null;
  const lines = rejections.flatMap((rejection) =>
    rejectionLines(rejection, (time) => new Date(time).toLocaleString()),
  );
  return (
    <div class="notice bad" role="note" aria-label="Earlier rejections">
      {lines.map((line, i) => (
        <div key={i}>{escapeInvisible(line)}</div>
      ))}
    </div>
  );
}
