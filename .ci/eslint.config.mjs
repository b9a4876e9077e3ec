import js from '@eslint/js';
import globals from 'globals';

export default [
  js.configs.recommended,
  { languageOptions: { globals: globals.browser } },
  // Browser tests run in Node.js and pass functions to the page, so they see both sets of globals.
  { ignores: ['src/**'], languageOptions: { globals: globals.node } },
];
