/** The part of a `pg` client that Skein uses. */
export interface PostgresClient {
  /** Runs a statement. The placeholder `$1` is the first of `values`. */
  query(text: string, values?: unknown[]): Promise<{ readonly rows: unknown[] }>;
}

/** The part of a `pg` pool that Skein uses. `C` is the type of its clients. */
export interface PostgresPool<C extends PostgresClient = PostgresClient> extends PostgresClient {
  /** Takes a client from the pool. */
  connect(): Promise<C>;
  /** Unused. It lets TypeScript infer `C` from the overloads of `pg`. */
  connect(callback: never): void;
}
