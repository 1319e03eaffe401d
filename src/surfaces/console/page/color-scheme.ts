/**
 * The console's light or dark theme. It follows the system's preference, unless the user has
 * switched to the other theme.
 */
import { Store } from './store.ts';

const KEY = 'skein-theme';
const system = matchMedia('(prefers-color-scheme: dark)');
export const isDark = new Store(false);

export function toggleTheme(): void {
  if (isDark.value === system.matches) localStorage.setItem(KEY, isDark.value ? 'light' : 'dark');
  else localStorage.removeItem(KEY);
  apply();
}

function apply(): void {
  const theme = localStorage.getItem(KEY) ?? (system.matches ? 'dark' : 'light');
  document.documentElement.dataset['theme'] = theme;
  isDark.set(theme === 'dark');
}

apply();
system.addEventListener('change', apply);
