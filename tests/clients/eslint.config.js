// The rules for JavaScript; scripts/lint runs them.
const js = require("@eslint/js");

const MARKUP = ["innerHTML", "outerHTML", "insertAdjacentHTML", "srcdoc"];

module.exports = [
  js.configs.recommended,
  {
    rules: {
      "no-undef": "off",  // tsc checks names
      eqeqeq: "error",
      "max-lines-per-function": ["error", 70],
      "no-eval": "error",
      "no-restricted-properties": ["error",
        ...MARKUP.map((property) => ({ property, message: "Users' text must stay text." }))],
      "no-shadow": "error",
      "no-var": "error",
      "prefer-const": "error",
    },
  },
];
