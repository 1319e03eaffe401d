/**
 * A differential test that runs before a policy set is activated. Hosts evaluate rules with Skein's
 * own compiled form of the set (`decide`), so that form is compared with the official Cedar engine
 * on random requests. Both must report the same matching rules and the same failing rules.
 */
import {
  decide,
  EntityStore,
  type PolicySet,
  randomRequests,
  readEntities,
  readEntityRef,
  readRecord,
  requestEntities,
  typedRecord,
} from '../../core/governance/index.ts';
import { seededRandom } from '../../core/kernel/index.ts';
import type { CedarPolicy } from '../../runtime/embedded/index.ts';
import { cedarEngine } from '../../runtime/embedded/policy/cedar.ts';

interface ComparedPolicy {
  readonly set: PolicySet;
  readonly cedar: readonly CedarPolicy[];
  readonly schema: unknown;
  readonly entities: unknown;
}

/**
 * Returns a description of the first request on which the two disagree, or null if they always
 * agree.
 */
export function compareWithEngine(
  { set, cedar, schema, entities }: ComparedPolicy,
  requests: number,
): string | null {
  const nextRequest = randomRequests(
    schema,
    cedar.map((each) => each.json),
    entities as readonly unknown[],
    seededRandom(set.hash),
  );
  if (nextRequest === null) return 'the schema has no action that applies to anything';

  // Evaluate permits and forbids separately. Cedar does not report a permit that a forbid
  // overrides, which would hide differences.
  const policiesByEffect = ['permit', 'forbid'].map((effect) => {
    const ids = new Set(
      set.index.policies.filter((each) => each.effect === effect).map(({ id }) => id),
    );
    return cedar.filter(({ id }) => ids.has(id));
  });
  // `reference` returns a function that evaluates a request with the Cedar engine.
  const withSchema = policiesByEffect.map((side) => cedarEngine().reference(side, schema));
  const withoutSchema = policiesByEffect.map((side) => cedarEngine().reference(side));
  // `actions` and `untyped` are for requests that are evaluated without the schema, which otherwise
  // defines the actions.
  const actions = set.index.actions
    .list()
    .map(({ ref, parents }) => ({ uid: uid(ref), attrs: {}, parents: parents.map(uid) }));
  const setEntities = set.entities.list();
  const untyped = new EntityStore(setEntities, set.index.actions);

  for (let i = 0; i < requests; i++) {
    const request = nextRequest();
    const requestOwnEntities = readEntities(request.entities);
    const context = readRecord(request.context);
    const [principal, action, resource] = [request.principal, request.action, request.resource].map(
      readEntityRef,
    );
    if (!requestOwnEntities.ok || !context.ok || !principal?.ok || !action?.ok || !resource?.ok) {
      return `a request generated from the schema cannot be read: ${JSON.stringify(request)}`;
    }

    // A random request brings its own entities, which replace the set's entities with the same id.
    const replaced = new Set(requestOwnEntities.value.map(({ ref }) => ref.key));
    const allEntities = [
      ...request.entities,
      ...(entities as readonly unknown[]).filter(
        (_, at) => !replaced.has(setEntities[at]!.ref.key),
      ),
    ];
    let answers = withSchema.map((reference) => reference({ ...request, entities: allEntities }));
    // With a schema, Cedar rejects requests that Skein only warns about, such as one with an
    // undeclared attribute. In that case both Cedar and the compiled set evaluate the request
    // without the schema.
    const isTyped = answers.every((each) => each.ok);
    if (!isTyped) {
      answers = withoutSchema.map((reference) =>
        reference({ ...request, entities: [...allEntities, ...actions] }),
      );
    }
    const refused = answers.find((each) => !each.ok);
    if (refused?.ok === false) {
      return `the Cedar engine rejects a request generated from the schema: ${refused.message}`;
    }

    const compiledResult = decide(set.index, {
      principal: principal.value,
      action: action.value,
      resource: resource.value,
      context: isTyped
        ? typedRecord(context.value, set.types.contexts.get(action.value.key) ?? null)
        : context.value,
      entities: isTyped
        ? requestEntities(set, requestOwnEntities.value)
        : new EntityStore(requestOwnEntities.value, untyped),
    });

    const cedarResults = answers.flatMap((each) => (each.ok ? [each] : []));
    // The matching rules are `held` in Skein's result, and `reasons` in Cedar's.
    const compiledSummary = describe(compiledResult.held, compiledResult.errors);
    const cedarSummary = describe(
      cedarResults.flatMap((each) => each.reasons),
      cedarResults.flatMap((each) => each.errors),
    );
    if (compiledSummary !== cedarSummary) {
      return `compiled: matched ${compiledSummary}; Cedar: matched ${cedarSummary}; ${JSON.stringify(request)}`;
    }
  }

  return null;
}

function describe(
  matched: readonly string[],
  errors: readonly { readonly policy: string }[],
): string {
  const failed = errors.map((each) => each.policy);
  return `${matched.toSorted().join(', ')} failed: ${failed.toSorted().join(', ')}`;
}

function uid({ type, id }: { readonly type: string; readonly id: string }): {
  type: string;
  id: string;
} {
  return { type, id };
}
