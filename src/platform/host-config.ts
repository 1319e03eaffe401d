/**
 * The options with which Skein's own features start a host, and their translation from the public
 * options of `openHost`, which call an actor a `room`.
 */
import type { OptionRules } from '../core/kernel/index.ts';
import type {
  Actor,
  Permit,
  RecordWrite,
  Store,
  StoredWrite,
  StoreQuery,
} from '../core/ports/index.ts';
import { withActor, withRoom } from '../core/ports/stored-names.ts';
import type { ActivitiesOptions, SqliteStore } from '../runtime/embedded/index.ts';
import { HOST_RULES, type HostOptions } from './host-options.ts';
import type * as shown from './public-shapes.ts';

/** `HostOptions` describes each option. */
export interface HostConfig extends Omit<
  HostOptions,
  'rooms' | 'activities' | 'permit' | 'seal' | 'onCommitted'
> {
  readonly actors: readonly (() => Actor)[];
  readonly activities?: Partial<ActivitiesOptions>;
  readonly permit?: Permit;
  readonly seal?: (store: SqliteStore) => Store;
  readonly onCommitted?: (writes: readonly RecordWrite[], loaded: boolean) => void;
}

const { rooms: actorsRule, ...sharedRules } = HOST_RULES;
export const CONFIG_RULES: OptionRules<HostConfig> = { ...sharedRules, actors: actorsRule };

export function toHostConfig(options: HostOptions): HostConfig {
  const { rooms, activities, permit, seal, onCommitted, ...unchanged } = options;
  const isUrgent = activities?.isUrgent;
  return {
    ...unchanged,
    actors: rooms,
    activities: activities && {
      ...activities,
      isUrgent: isUrgent && ((request) => isUrgent(withRoom(request))),
    },
    permit: permit && ((request) => permit(withRoom(request))),
    seal: seal && ((store) => fromPublicStore(seal(toPublicStore(store)))),
    onCommitted: onCommitted && ((writes, loaded) => onCommitted(writes.map(withRoom), loaded)),
  };
}

function toPublicStore(store: SqliteStore): shown.SqliteStore {
  return {
    survives: store.survives,
    openedAt: store.openedAt,
    open: (done, cold) =>
      store.open(
        (error, opened) =>
          done(error, opened && { ...opened, records: opened.records.map(withRoom) }),
        cold,
      ),
    readRecords: (queries, done) =>
      store.readRecords(queries.map(withActor<StoreQuery>), (error, answers) =>
        done(
          error,
          answers.map((records) => records.map(withRoom)),
        ),
      ),
    commit: (commit, done) =>
      store.commit({ ...commit, writes: commit.writes.map(withActor<RecordWrite>) }, done),
    record: store.record.bind(store),
    digest: store.digest.bind(store),
    read: store.read.bind(store),
    scrub: store.scrub.bind(store),
    close: store.close.bind(store),
    abandon: store.abandon.bind(store),
  };
}

function fromPublicStore(store: shown.Store): Store {
  return {
    survives: store.survives,
    open: (done, cold) =>
      store.open(
        (error, opened) =>
          done(error, opened && { ...opened, records: opened.records.map(withActor<StoredWrite>) }),
        cold,
      ),
    readRecords: (queries, done) =>
      store.readRecords(queries.map(withRoom), (error, answers) =>
        done(
          error,
          answers.map((records) => records.map(withActor<StoredWrite>)),
        ),
      ),
    commit: (commit, done) =>
      store.commit({ ...commit, writes: commit.writes.map(withRoom) }, done),
    close: (done) => store.close(done),
  };
}
