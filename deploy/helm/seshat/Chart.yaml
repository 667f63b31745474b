apiVersion: v2
name: seshat
description: A distributed key-value store that speaks the Redis protocol
type: application
# Also the version of the program, the packages and the image: CMakeLists.txt reads this line.
version: &version 1.0.0
appVersion: *version
kubeVersion: ">=1.27.0-0"
