/**
 * Extracts the action hierarchy and the decimal input fields from a schema in Cedar's JSON form.
 */
import type { EntityInput } from './entities.ts';
import { inputType, type SchemaTypes } from './schema-types.ts';
import { EntityRef, type RecordValue } from './values.ts';

const NONE: RecordValue = new Map();

interface SchemaAction {
  readonly memberOf?: readonly { readonly id: string; readonly type?: string }[] | null;
}

interface Namespace {
  readonly actions?: Readonly<Record<string, SchemaAction>>;
}

/** Lists the schema's actions. Cedar's own parser has accepted the schema, so the cast is safe. */
function actionsIn(
  schema: unknown,
): readonly { readonly ref: EntityRef; readonly action: SchemaAction }[] {
  return Object.entries(schema as Readonly<Record<string, Namespace>>).flatMap(
    ([namespace, common]) => {
      const type = namespace === '' ? 'Action' : `${namespace}::Action`;
      return Object.entries(common.actions ?? {}).map(([id, action]) => ({
        ref: new EntityRef(type, id),
        action,
      }));
    },
  );
}

export function actionEntities(schema: unknown): readonly EntityInput[] {
  return actionsIn(schema).map(({ ref, action }) => ({
    ref,
    attributes: NONE,
    tags: NONE,
    parents: (action.memberOf ?? []).map((each) => new EntityRef(each.type ?? ref.type, each.id)),
  }));
}

/** By the key of the action: the fields of `context.input` that the schema declares as decimals. */
export function decimalInputs(types: SchemaTypes): ReadonlyMap<string, ReadonlySet<string>> {
  return new Map(
    [...types.contexts.keys()].map((key) => {
      const fields = [...(inputType(types, key)?.attributes ?? [])];
      return [
        key,
        new Set(fields.filter(([, type]) => type?.kind === 'decimal').map(([name]) => name)),
      ];
    }),
  );
}
