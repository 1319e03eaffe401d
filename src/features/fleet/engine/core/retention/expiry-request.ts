/**
 * A request to the flow actor to delete what a fleet's retention has found to be unused. The actor
 * checks it again.
 */
export interface ExpiryRequest {
  readonly do: 'expire';
  /** States that seem idle, each with its `<agent>/<lane>` and the number of its parts. */
  readonly idleStates?: readonly (readonly [owner: string, parts: number])[];
  /**
   * The keys of the views that expire with the only one of `idleStates`, which is that of a thread.
   */
  readonly views?: readonly string[];
  /** Keys of `STATE_USE_TABLE` that seem too old to matter. */
  readonly uses?: readonly string[];
  /**
   * Keys of the user index, and their next step. An entry that leads to no data becomes `unused`,
   * and is `deleted` if the next search finds none either. Otherwise it is `used` again, as it is
   * whenever the flow writes it.
   */
  readonly index?: {
    readonly keys: readonly string[];
    readonly become: 'unused' | 'used' | 'deleted';
  };
  /**
   * The outputs up to the number `through` have expired. `marks` is stored for the next request.
   */
  readonly outputs?: {
    readonly through: number;
    readonly marks?: readonly (readonly [at: number, last: number])[];
  };
  /** Records of daily spending that have expired. */
  readonly spending?: { readonly table: string; readonly keys: readonly string[] };
  /** Records that a search of the user index has ended. */
  readonly isSwept?: true;
}
