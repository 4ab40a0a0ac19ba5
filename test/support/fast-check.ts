import fc from 'fast-check';
import { MORE } from './more.ts';

// Runs before each test file. Files share their process, so one would inherit the seed and the number of runs
// that another has configured.
fc.configureGlobal({ numRuns: 100 * MORE });
