/** Rolls the reported statuses of components up along their dependencies. Does no I/O. */

/** The kind of entity that has the reports. */
export const HEALTH_KIND = 'health-node';

/** From best to worst. */
export const HEALTH_STATUSES = ['healthy', 'unknown', 'degraded', 'down'] as const;

/** The health of a component. It is `unknown` until an agent reports another value. */
export type HealthStatus = (typeof HEALTH_STATUSES)[number];

/** The entity of one component. It may have fields of your own, such as a latency. */
export interface HealthReport {
  readonly status?: HealthStatus;
  /** The ids of the components that it needs. */
  readonly dependsOn?: readonly string[];
  readonly [field: string]: unknown;
}

/** One component in the health graph. */
export interface HealthNode {
  readonly id: string;
  /**
   * The worst reported status of this component and of everything that it depends on, directly or
   * not.
   */
  readonly status: HealthStatus;
  /** Its own status. */
  readonly reported: HealthStatus;
  /** The ids of its direct dependencies. */
  readonly dependsOn: readonly string[];
  /**
   * The components, possibly including this one, whose reported status is `status`. Empty when
   * healthy.
   */
  readonly causes: readonly string[];
}

export type HealthReports = ReadonlyMap<string, HealthReport | null>;

/** A component without a report is `unknown`, and cycles are allowed. */
export function rollUpHealth(id: string, reports: HealthReports): HealthNode {
  const reported = (each: string): HealthStatus => reports.get(each)?.status ?? 'unknown';
  const reached = new Set([id]);
  for (const each of reached) {
    for (const next of reports.get(each)?.dependsOn ?? []) reached.add(next);
  }

  const statuses = new Set([...reached].map(reported));
  const status = HEALTH_STATUSES.findLast((each) => statuses.has(each))!;
  const causes =
    status === 'healthy' ? [] : [...reached].filter((each) => reported(each) === status).toSorted();
  return {
    id,
    status,
    reported: reported(id),
    dependsOn: reports.get(id)?.dependsOn ?? [],
    causes,
  };
}

/** Returns every component that has a report or is a dependency, sorted by id. */
export function healthGraph(reports: HealthReports): HealthNode[] {
  const ids = [...reports].flatMap(([id, report]) =>
    report === null ? [] : [id, ...(report.dependsOn ?? [])],
  );
  return [...new Set(ids)].toSorted().map((id) => rollUpHealth(id, reports));
}
