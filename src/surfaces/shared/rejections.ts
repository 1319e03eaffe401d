/**
 * Gives the earlier rejections of an approval request the ISO 8601 times of the CLI's and the API's
 * documents.
 */
import type { ShownRejection } from '../../core/structures/rejection-history.ts';
import type { ApprovalRequest } from '../../features/fleet/engine/index.ts';
import { iso } from './iso-time.ts';

export function withIsoRejections({ rejections, ...request }: ApprovalRequest): Omit<
  ApprovalRequest,
  'rejections'
> & {
  readonly rejections?: ShownRejection[];
} {
  if (rejections === undefined) return request;
  const shown = rejections.map(({ at, retriedAt, ...rejection }) => ({
    ...rejection,
    at: iso(at),
    ...(retriedAt !== undefined && { retriedAt: iso(retriedAt) }),
  }));
  return { ...request, rejections: shown };
}
