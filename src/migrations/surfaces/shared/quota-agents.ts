/** Reads the runs that releases up to 0.7.0 stopped for a quota, which have no `quotaAgent`. */

export function inferQuotaAgent(
  detail: string,
  limits: readonly { readonly agent: string }[] = [],
): string | undefined {
  return limits.find(({ agent }) => detail.startsWith(`agent ${agent} `))?.agent;
}
