/** The names that every entry point for Node exports. */
// oxlint-disable-next-line import/no-unassigned-import -- it registers the schema validator that contracts use
import '../runtime/embedded/schema-library.ts';

// # Contracts
export {
  defineContract,
  /**
   * TypeBox's schema builder, for the schemas of contracts: `Type.Object({ id: Type.String() })`.
   */
  Type,
  type Contract,
} from '../core/protocol/index.ts';
export type {
  ContractOptions,
  ContractTerms,
  DataOf,
  ResultOf,
  Validator,
  StandardSchema,
} from '../core/protocol/index.ts';
export type {
  /** Any JSON value. */
  Json,
} from '../core/kernel/index.ts';

export * from './errors.ts';
