import { expect, it } from 'vitest';
import { mayAffectChecks, referencesTo } from './ambiguous-files.ts';
import { definesCheck } from './check-scripts.ts';
import { isMigration, isMigrationSnapshot } from './file-roles.ts';

const MIGRATIONS = [
  'main/migrations/0043_post_reading_time.py',
  'main/migrations/0044_ab_test.py',
  'drizzle/0015_brave_hulk.sql',
  'src/db/migrations/add-notes.sql',
  'prisma/migrations/20240101120000_init/migration.sql',
  'db/migrate/20240101120000_create_posts.rb',
  'db/queue_migrate/20240101120000_create_jobs.rb',
  'alembic/versions/ae1027a6acf_add_column.py',
  'migrations/versions/ae1027a6acf_add_column.py',
  'database/migrations/2024_01_01_000000_create_users_table.php',
  'migrations/Version20240101120000.php',
  'src/main/resources/db/migration/V1_2__add_index.sql',
  'src/main/resources/db/changelog/add-notes.xml',
  'schema/000001_init.up.sql',
  'src/migration/1700000000000-AddNotes.ts',
  'migration/src/m20240101_000001_create_table.rs',
  'Data/Migrations/20240101120000_Initial.cs',
];
const SNAPSHOTS = [
  'drizzle/meta/0015_snapshot.json',
  'src/db/migrations/meta/_journal.json',
  'drizzle/20240101120000_init/snapshot.json',
  'db/schema.rb',
  'db/structure.sql',
  'prisma/migrations/migration_lock.toml',
  'Data/Migrations/20240101120000_Initial.Designer.cs',
  'Data/Migrations/AppDbContextModelSnapshot.cs',
];
const OTHERS = [
  'main/migrations/__init__.py',
  'migrations/env.py',
  'migrations/README.md',
  'docs/migrations/2-to-3.md',
  'drizzle/schema.ts',
  'src/migrations/runner.ts',
  'migrations/0001_init.test.ts',
  'test/fixtures/migrations/0001_init.sql',
  'app/graphql/schema.rb',
  'queries/report.sql',
];

it('recognizes the migrations of common tools, and nothing beside them', () => {
  expect([...MIGRATIONS, ...SNAPSHOTS, ...OTHERS].filter(isMigration)).toEqual(MIGRATIONS);
});

it('recognizes the snapshots that migration tools generate', () => {
  expect([...MIGRATIONS, ...SNAPSHOTS, ...OTHERS].filter(isMigrationSnapshot)).toEqual(SNAPSHOTS);
});

it.each(['drizzle/meta/_journal.json', 'db/structure.sql', 'migrations/1_notes.sql'])(
  '%s is no part of a check that reads it',
  (path) => {
    const use = {
      files: new Set([path]),
      operands: new Set([path]),
      callers: new Set(),
      words: null,
    };
    expect(definesCheck(path, use)).toBe(false);
    expect(mayAffectChecks(path, use)).toBe(false);
    expect(referencesTo(path)).toEqual([]);
  },
);
