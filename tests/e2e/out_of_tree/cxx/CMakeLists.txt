cmake_minimum_required(VERSION 3.25)
project(stock LANGUAGES C CXX)
set(CMAKE_CXX_STANDARD 17)
find_package(chassis REQUIRED)
chassis_service(NAME stock SOURCES stock.cc PROTOS stock.proto PREFIX stock SHORT_NAMES
    MIGRATIONS migrations TESTS stock_test.cc)
