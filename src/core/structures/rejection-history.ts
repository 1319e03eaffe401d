/** Words an earlier rejection for the next approver, in the terminal and in the console. */

export interface ShownRejection {
  readonly by: string;
  readonly comment: string;
  readonly at: string;
  readonly isSameRequest: boolean;
  readonly retriedAt?: string;
  readonly retriedBy?: string;
}

/**
 * The rejection, each line of its comment, and its retry. The comment is marked, so that it cannot
 * pass for the other lines.
 */
export function rejectionLines(
  rejection: ShownRejection,
  formatTime: (iso: string) => string,
): string[] {
  const { by, comment, at, isSameRequest, retriedAt, retriedBy = 'a program' } = rejection;
  const person = by.replace(/ \(operator:[^()]*\)$/, '');
  return [
    `${isSameRequest ? 'Rejected before' : 'A related request was rejected'} by ${person} at ${formatTime(at)}`,
    ...(comment === '' ? [] : comment.split(/\r?\n/).map((line) => `> ${line}`)),
    retriedAt === undefined
      ? 'The agent has asked again'
      : `Retried by ${retriedBy} at ${formatTime(retriedAt)}`,
  ];
}
