import { movesConformance } from '../../core/ports/moves.ts';

movesConformance('between the hosts of a home', () => ({}));
