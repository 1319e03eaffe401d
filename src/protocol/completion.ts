/** The one wording, for commits, summaries and reports, of what is known about whether a landed task is really done. */

const NAMES_MAX = 3;

/** `verifiedBy`: tests or checks that failed before the change and pass with it. */
export function completionText(verdicts: readonly { readonly status: string }[], verifiedBy: readonly string[]): string {
  const more = verifiedBy.length > NAMES_MAX ? ' and others' : '';
  if (verifiedBy.length > 0) return `verified by ${verifiedBy.slice(0, NAMES_MAX).join(', ')}${more}`;
  const ran = verdicts.some(({ status }) => status === 'green' || status === 'red');
  return `${ran ? 'no regression' : 'no check ran'}; completion not verified`;
}
